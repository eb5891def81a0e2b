/** Memory accounting treats these objects as small or free, so verify that they are. */
import { assert, assertEquals } from "@std/assert";
import { testOnProcesses } from "../support/registration.ts";

testOnProcesses(
  "slow readers, cached results and emptied databases retain no more memory than is accounted for",
  async () => {
    // A function that waits for the background compiler keeps its variables alive, for long on a busy host.
    const flags = "--v8-flags=--expose-gc,--no-concurrent-recompilation";
    const { success, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
      args: ["run", "--quiet", flags, import.meta.resolve("./retained_memory.ts")],
    }).output();
    assert(success, new TextDecoder().decode(stderr));
    const { readers, waitingReader, result, restoredReader, emptiedDatabase } = JSON.parse(
      new TextDecoder().decode(stdout),
    );

    // A page has 256 KiB or more.
    assertEquals(Object.entries<number>(readers).filter(([, bytes]) => bytes > 32 * 1024), []);
    assert(waitingReader < 2_048, `a queued large response retains ${waitingReader} B`);
    assert(result <= 128 + 8, `a result of 8 B takes ${result} B`);
    assert(restoredReader < 3e6, `a reader of 1 MB keeps ${restoredReader} B of a replaced state`);
    assert(emptiedDatabase < 200_000, `a database that had 10,000 keys keeps ${emptiedDatabase} B`);
  },
);
