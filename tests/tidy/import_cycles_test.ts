/** Files in an import cycle cannot be read, tested or changed independently. */
import { assertEquals } from "@std/assert";
import { findRelativeImports, sourceFiles, tidyTest } from "../support/source_files.ts";

tidyTest("there are no import cycles, including type-only ones", () => {
  const files = sourceFiles(["packraft", "src", "sim", "tests", "tools", "bench"]);
  const imports = new Map(files.map((file) => [file.path, findRelativeImports(file)]));
  const done = new Set<string>();
  const cycles: string[] = [];
  const visit = (path: string, stack: readonly string[]) => {
    const at = stack.indexOf(path);
    if (at >= 0) cycles.push([...stack.slice(at), path].join(" → "));
    if (at >= 0 || done.has(path)) return;
    for (const next of imports.get(path) ?? []) visit(next, [...stack, path]);
    done.add(path);
  };
  for (const { path } of files) visit(path, []);
  assertEquals(cycles, []);
});
