/**
 * The one executable, as `deno compile` makes it: all that the program needs, and nothing else.
 *
 * The runtime that runs a compiled program comes from Deno's server. To see what goes in, any program can stand for it.
 */
import { fileURLToPath } from "node:url";
import { VARIABLES } from "../../tools/permissions.ts";
import { assertEquals } from "@std/assert";
import { compileArguments } from "../../tools/build.ts";
import { processProblem, testOnProcesses } from "../chaos/registration.ts";
import { readCompiledProgram } from "./compiled_program.ts";

const ROOT = new URL("../../", import.meta.url);
/** Any ELF file. */
const STAND_IN = "/bin/true";
const NPM_FOLDER = /^\.deno_compile_node_modules\/localhost\/((?:@[^/]+\/)?[^/]+)\//;
/** What only tests need. The import graph cannot tell: it calls everything needed that `src` imports by mistake. */
const TEST_PACKAGES = ["axe-core", "fast-check", "parse-prometheus-text-format", "playwright-core"];
const TEST_MODULES = /^(tests|tools|bench|src\/testing)\//;
/** The program needs other parts of this package, so its files are there anyway. */
const TEST_IMPORTS = /deno-std[^/]*\/(assert|expect|testing)\//;

interface Module {
  readonly specifier: string;
  readonly local?: string;
  readonly npmPackage?: string;
  /** `code` is missing where only types are imported. */
  readonly dependencies?: readonly { readonly code?: { readonly specifier: string } }[];
}

/** What `deno info --json` tells. */
interface ModuleGraph {
  readonly roots: readonly string[];
  readonly modules: readonly Module[];
  readonly redirects: Readonly<Record<string, string>>;
  readonly npmPackages: Readonly<
    Record<string, { readonly name: string; readonly dependencies: readonly string[] }>
  >;
}

testOnProcesses(
  "the compiled program holds the modules and packages that it needs, no others, and has the permissions it needs",
  async () => {
    const folder = await Deno.makeTempDir({ prefix: "drafty-compile-" });
    try {
      await deno(["compile", ...compileArguments(`${folder}/drafty`)], { DENORT_BIN: STAND_IN });
      const { metadata, files } = readCompiledProgram(await Deno.readFile(`${folder}/drafty`));
      const graph: ModuleGraph = JSON.parse(await deno(["info", "--json", "drafty.ts"]));

      const needed = modulesThatRun(graph);
      const ours = files.filter((path) => !NPM_FOLDER.test(path));
      const local = needed.flatMap(({ local }) =>
        local === undefined ? [] : [local.slice(fileURLToPath(ROOT).length)]
      );
      assertEquals(ours.toSorted(), local.toSorted());

      const packages = new Set(files.flatMap((path) => NPM_FOLDER.exec(path)?.[1] ?? []));
      assertEquals([...packages].toSorted(), packagesOf(needed, graph));

      const imported = needed.flatMap(({ dependencies = [] }) =>
        dependencies.flatMap(({ code }) => code?.specifier ?? [])
      );
      assertEquals([
        ...TEST_PACKAGES.filter((name) => packages.has(name)),
        ...ours.filter((path) => TEST_MODULES.test(path)),
        ...imported.filter((specifier) => TEST_IMPORTS.test(specifier)),
      ], []);

      assertEquals(metadata.entrypoint_key, "drafty.ts");
      const granted = Object.entries(metadata.permissions).filter(([name, value]) =>
        value !== null && name !== "allow_import"
      );
      assertEquals(Object.fromEntries(granted), {
        allow_env: VARIABLES,
        allow_net: [],
        allow_read: [],
        allow_run: [],
        allow_sys: ["statfs", "systemMemoryInfo"],
        allow_write: [],
        deny_import: [], // no code comes from elsewhere
        prompt: false,
      });
    } finally {
      await Deno.remove(folder, { recursive: true });
    }
  },
  processProblem ?? (await isThere(STAND_IN) ? undefined : `needs ${STAND_IN}`),
);

function modulesThatRun({ roots, modules, redirects }: ModuleGraph): Module[] {
  const bySpecifier = new Map(modules.map((module) => [module.specifier, module]));
  const found = new Set<Module>();
  const add = (specifier: string): void => {
    const module = bySpecifier.get(redirects[specifier] ?? specifier);
    if (module === undefined || found.has(module)) return;
    found.add(module);
    for (const { code } of module.dependencies ?? []) if (code !== undefined) add(code.specifier);
  };
  roots.forEach(add);
  return [...found];
}

/** The packages that these modules import, and those that the packages need. */
function packagesOf(modules: readonly Module[], { npmPackages }: ModuleGraph): string[] {
  const names = new Set<string>();
  const add = (id: string): void => {
    const { name, dependencies } = npmPackages[id] ?? { name: id, dependencies: [] };
    if (names.has(name)) return;
    names.add(name);
    dependencies.forEach(add);
  };
  for (const { npmPackage } of modules) if (npmPackage !== undefined) add(npmPackage);
  return [...names].toSorted();
}

async function isThere(path: string): Promise<boolean> {
  return await Deno.stat(path).then(() => true, () => false);
}

async function deno(args: readonly string[], env: Record<string, string> = {}): Promise<string> {
  const { success, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: [...args],
    cwd: ROOT,
    env: { NO_COLOR: "1", ...env },
  }).output();
  assertEquals(success, true, new TextDecoder().decode(stderr));
  return new TextDecoder().decode(stdout);
}
