import { assert, assertNotEquals } from "@std/assert";
import { loadMutants, mutate } from "../stress/mutants/main.ts";
import { ROOT, tidyTest } from "../support/source_files.ts";

// Running the mutants takes minutes (`deno task stress mutants`); this keeps them from going stale in between.
tidyTest("every source mutant still applies and names an existing test", async () => {
  for (const mutant of await loadMutants()) {
    assertNotEquals(mutate(mutant), Deno.readTextFileSync(new URL(mutant.file, ROOT)), mutant.name);
    assert(Deno.statSync(new URL(mutant.test, ROOT)).isFile, mutant.name);
  }
});
