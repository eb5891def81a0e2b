/**
 * Checks the package that `deno publish` would create: its contents, explicit types and documented exports.
 */
import { globSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { assertEquals, assertGreater } from "@std/assert";
import config from "../../../deno.json" with { type: "json" };
import { testOnProcesses } from "../../support/registration.ts";
import { goldenFile } from "../../support/golden.ts";
import expected from "./testdata/package.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);
const ROOT = new URL("../../../", import.meta.url);

// `deno publish --dry-run` would download the JSR client, so these two tests make its checks offline.
testOnProcesses("the package has every module that it imports, and no tests or tools", async () => {
  const paths = globSync(config.publish.include.flatMap((pattern) => [pattern, `${pattern}/**`]), {
    cwd: fileURLToPath(ROOT),
  });
  const entries = [...Object.values(config.exports), "./drafty.ts"];
  const importAll = entries.map((path) => `import "${new URL(path, ROOT)}";`).join("");
  const graph = await deno(
    "info",
    "--quiet",
    "--json",
    `data:text/javascript,${encodeURIComponent(importAll)}`,
  );
  const published = new Set(paths.map((path) => new URL(path, ROOT).href));
  const modules: { specifier: string; error?: string }[] = JSON.parse(graph.output).modules;
  const isAvailable = (specifier: string) => published.has(specifier) || /^(data|node|npm):/.test(specifier);
  assertEquals(modules.filter(({ specifier, error }) => error !== undefined || !isAvailable(specifier)), []);
  assertGreater(modules.length, entries.length + 1);
  const tops = new Set(paths.map((path) => path.replace(/\/.*/, "")));
  assertEquals([...tops].toSorted(), [
    "CHANGELOG.md",
    "LICENSE",
    "README.md",
    "drafty.ts",
    "mod.ts",
    "node.ts",
    "packraft",
    "src",
    "testing.ts",
    "types",
  ]);
});

testOnProcesses("the exports have no slow types, which JSR rejects", async () => {
  const onlyThatRule = ["--rules-tags=", "--rules-include=no-slow-types"];
  const { success, output } = await deno("lint", ...onlyThatRule, ...Object.values(config.exports));
  assertEquals(success, true, output);
});

testOnProcesses("every export is documented", async () => {
  const { exports } = config;
  // Lint entry points separately, or one could supply a type that another fails to export. The exception is
  // the client, which nodes and test clusters return and which the recipes take.
  for (const path of Object.values<string>(exports)) {
    const client = [exports["./node"], exports["./testing"]].includes(path) || path.includes("/recipes/")
      ? [exports["./client"]]
      : [];
    const { success, output } = await deno("doc", "--lint", path, ...client);
    assertEquals([path, success, output.match(/^error.*\n.*/gm)], [path, true, null], output);
  }
});

interface DocumentedSymbol {
  name: string;
  declarations: {
    declarationKind: string;
    location: { filename: string };
    def?: Partial<Record<"constructors" | "properties" | "methods", { name: string }[]>>;
  }[];
}

/** For example, "Lease: id, isAlive, revoke". A method that was meant for the client's own use then shows in a diff. */
function formatWithMembers({ name, declarations }: DocumentedSymbol): string {
  const { constructors = [], properties = [], methods = [] } = declarations[0]!.def ?? {};
  const members = new Set([...constructors, ...properties, ...methods].map(({ name }) => name).sort());
  return members.size === 0 ? name : `${name}: ${[...members].join(", ")}`;
}

testOnProcesses(
  "exports change only deliberately, and a name means the same in every entry point",
  async () => {
    const { exports } = config;
    const files = new Map<string, string>();
    for (const [entry, path] of Object.entries<string>(exports)) {
      const { output } = await deno("doc", "--quiet", "--json", path);
      const symbols = Object.values<{ symbols: DocumentedSymbol[] }>(JSON.parse(output).nodes)[0]!.symbols
        .filter(({ declarations }) => declarations[0]!.declarationKind !== "private");
      // The root repeats the client and the node, and packraft's names are unstable.
      const hasMembers = entry !== "." && entry !== "./packraft";
      golden(entry, symbols.map(hasMembers ? formatWithMembers : ({ name }) => name).sort());
      for (const { name, declarations } of symbols) {
        if (name === "startNode") continue; // mod.ts wraps it, to load it lazily
        const { filename } = declarations[0]!.location;
        assertEquals(filename, files.get(name) ?? filename, name);
        files.set(name, filename);
      }
    }
  },
);

async function deno(...args: string[]): Promise<{ success: boolean; output: string }> {
  const { success, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args,
    cwd: ROOT,
    env: { NO_COLOR: "1" },
  }).output();
  return { success, output: [stdout, stderr].map((bytes) => new TextDecoder().decode(bytes)).join("") };
}
