import { assertEquals } from "@std/assert";
import { DATABASE_OVERHEAD_BYTES } from "../../src/kv/mod.ts";
import { runSeed } from "../../sim/run.ts";
import { NO_ASYNC_CLIENTS } from "../../sim/settings.ts";
import { slowTest } from "../support/slow.ts";

slowTest("a nearly full store matches the model under random faults", async () => {
  for (let seed = 1; seed <= 4; seed++) {
    // Every other seed has space for the named database.
    const quotaBytes = [1_500, 900, 1_200, 700, 2_000].map((bytes) =>
      bytes + (seed % 2) * DATABASE_OVERHEAD_BYTES
    );
    const override = { quotaBytes, storeClients: 3, ...NO_ASYNC_CLIENTS, thinkMs: 200, safetyMs: 10_000 };
    assertEquals((await runSeed({ seed, override })).failure, undefined, `seed ${seed}`);
  }
});
