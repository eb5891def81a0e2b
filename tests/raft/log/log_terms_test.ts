import { assertEquals } from "@std/assert";
import { RaftLog } from "../../../src/raft/log/log.ts";
import fc from "../../support/fast_check.ts";

Deno.test("term boundary lookups match a linear scan", async () => {
  const batches = fc.array(fc.record({ rise: fc.nat(2), count: fc.integer({ min: 1, max: 3 }) }));
  await fc.assert(fc.property(fc.nat(3), batches, (baseIndex, batches) => {
    const log = new RaftLog({ index: baseIndex, term: baseIndex }, []);
    for (const { rise, count } of batches) {
      const term = Math.max(1, log.lastTerm + rise);
      log.append({ index: log.lastIndex + 1, term, kind: "command", count, data: new Uint8Array() });
    }
    const terms = Array.from({ length: log.lastIndex + 2 }, (_, index) => log.termAt(index));
    for (const [index, own] of terms.entries()) {
      const isHeld = index > baseIndex && own !== undefined;
      assertEquals(log.firstIndexOfTermAt(index), isHeld ? terms.indexOf(own, baseIndex + 1) : index);
      for (let term = 0; term <= log.lastTerm + 1; term++) {
        assertEquals(log.lastIndexOfTerm(term, index), Math.max(0, terms.lastIndexOf(term, index)));
      }
    }
  }));
});
