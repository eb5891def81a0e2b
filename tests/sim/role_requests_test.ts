/** Frequent role changes requested from the console are safe under load and faults. */
import { assert, assertEquals } from "@std/assert";
import { runSeed } from "../../sim/run.ts";
import { slowTest } from "../support/slow.ts";

const SEEDS = 12;
const REQUESTS = 1_000;

slowTest(`${REQUESTS} role change requests under faults violate no invariant`, async () => {
  let requests = 0;
  let writes = 0;
  for (let seed = 1; seed <= SEEDS || requests < REQUESTS; seed++) {
    const { failure, faults, operations } = await runSeed({ seed, override: { faults: { newState: 240 } } });
    assertEquals(failure, undefined, `deno task sim --seed ${seed}, with 240 role requests per minute`);
    requests += faults["newState"] ?? 0;
    writes += operations.ok;
  }
  assert(writes > SEEDS, `${writes} operations completed`);
});
