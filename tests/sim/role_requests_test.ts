/** People at the consoles of loaded, failing clusters want other roles all the time, and no promise breaks. */
import { assert, assertEquals } from "@std/assert";
import { runSeed } from "../../src/sim/run.ts";
import { slowTest } from "../../tools/slow_test.ts";

const SEEDS = 12;
const WISHES = 1_000;

slowTest(`${WISHES} wishes for other roles under faults break no invariant`, () => {
  let wishes = 0;
  let writes = 0;
  for (let seed = 1; seed <= SEEDS || wishes < WISHES; seed++) {
    const { failure, faults, operations } = runSeed({ seed, override: { faults: { newState: 240 } } });
    assertEquals(failure, undefined, `drafty sim --seed ${seed}, with 240 wishes a minute`);
    wishes += faults["newState"] ?? 0;
    writes += operations.ok;
  }
  assert(writes > SEEDS, `${writes} operations were answered`);
});
