import { assertEquals } from "@std/assert";
import { DEFAULT_RETENTION, HISTORY_PAGE } from "../../../packraft/mod.ts";
import { decodeResult } from "../../../src/calls/store_calls.ts";
import { KeyValueMachine } from "../../../src/kv/mod.ts";
import { encodeStoreCommand, encodeStoreQuery } from "../../support/kv/store_commands.ts";

Deno.test("a time finds its revision across downtime, compaction and snapshots", () => {
  const machine = new KeyValueMachine();
  let index = 0;
  const apply = (timeMs: number, command: Uint8Array) =>
    machine.apply(command, { index: ++index, timeMs, elapsedMs: index, digest: index });
  const find = (...times: number[]) =>
    times.map((timeMs) => {
      const [result] = machine.query(encodeStoreQuery("revisionAt", { database: "", timeMs }));
      const page = decodeResult(HISTORY_PAGE, result!);
      return page.status === "ok" ? page.revision : `${page.status} ${page.revision} ${page.timeMs ?? 0}`;
    });
  assertEquals(find(0), ["noHistory 0 0"]);
  apply(
    1_000,
    encodeStoreCommand("setHistory", { database: "", enabled: true, retention: DEFAULT_RETENTION }),
  );
  for (const timeMs of [2_000, 3_000, 3_000, 90_000]) apply(timeMs, Uint8Array.of(1, 97, 0));
  assertEquals(find(999, 1_000, 2_000, 2_999, 3_000, 89_999, 1e6), ["compacted 1 1000", 1, 2, 2, 4, 4, 5]);
  apply(91_000, encodeStoreCommand("compact", { database: "", revision: 4 }));
  assertEquals(find(2_999, 3_000), ["compacted 4 3000", 4]);
  machine.advanceTime({ index: ++index, timeMs: 1e9, elapsedMs: 1e9 });
  machine.restore([...machine.snapshot()], index);
  assertEquals(find(89_999, 90_000), ["compacted 5 90000", 5]);
});
