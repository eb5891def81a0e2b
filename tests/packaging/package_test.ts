/**
 * Checks the package that `deno publish` would create: its contents, explicit types and documented exports.
 */
import { assertEquals } from "@std/assert";
import { testOnProcesses } from "../chaos/registration.ts";

const ROOT = new URL("../../", import.meta.url);

testOnProcesses("the package can be published and excludes tests and tools", async () => {
  const { success, output } = await deno("publish", "--dry-run", "--allow-dirty", "--no-check");
  assertEquals([success, output.match(/^(error|warning).*/gm)], [true, null], output);
  const paths = [...output.matchAll(/file:\/\/(\S+)/g)].map(([, path = ""]) =>
    path.slice(ROOT.pathname.length)
  );
  const tops = new Set(paths.map((path) => path.replace(/\/.*/, "/")));
  assertEquals([...tops].toSorted(), [
    "CHANGELOG.md",
    "LICENSE",
    "README.md",
    "deno.json",
    "drafty.ts",
    "mod.ts",
    "node.ts",
    "packraft/",
    "src/",
    "testing.ts",
    "types/",
  ]);
});

testOnProcesses("every export is documented", async () => {
  const { exports } = JSON.parse(await Deno.readTextFile(new URL("deno.json", ROOT)));
  // Lint entry points separately, or one could supply a type that another fails to export.
  for (const path of Object.values<string>(exports)) {
    const { success, output } = await deno("doc", "--lint", path);
    assertEquals([path, success, output.match(/^error.*\n.*/gm)], [path, true, null], output);
  }
});

async function deno(...args: string[]): Promise<{ success: boolean; output: string }> {
  const { success, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args,
    cwd: ROOT,
    env: { NO_COLOR: "1" },
  }).output();
  return { success, output: [stdout, stderr].map((bytes) => new TextDecoder().decode(bytes)).join("") };
}
