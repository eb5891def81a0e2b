/**
 * Checks that the `deno compile` binary embeds exactly the files it needs.
 *
 * The real runtime (denort) would have to be downloaded. Any executable can replace it, since the binary is
 * only inspected.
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
/**
 * Test-only code. Listed explicitly, because the import graph would count an accidental import from `src` as
 * needed.
 */
const TEST_PACKAGES = ["axe-core", "fast-check", "parse-prometheus-text-format", "playwright-core"];
const TEST_MODULES = /^(tests|tools|bench|src\/testing)\//;
/** Checked by import specifier, because the rest of this package is needed and all its files are embedded. */
const TEST_IMPORTS = /deno-std[^/]*\/(assert|expect|testing)\//;

interface Module {
  readonly specifier: string;
  readonly local?: string;
  readonly npmPackage?: string;
  /** `code` is missing where only types are imported. */
  readonly dependencies?: readonly { readonly code?: { readonly specifier: string } }[];
}

/** The output of `deno info --json`. */
interface ModuleGraph {
  readonly roots: readonly string[];
  readonly modules: readonly Module[];
  readonly redirects: Readonly<Record<string, string>>;
  readonly npmPackages: Readonly<
    Record<string, { readonly name: string; readonly dependencies: readonly string[] }>
  >;
}

testOnProcesses(
  "the compiled binary has exactly the required modules, packages and permissions",
  async () => {
    const folder = await Deno.makeTempDir({ prefix: "drafty-compile-" });
    try {
      await deno(["compile", ...compileArguments(`${folder}/drafty`)], { DENORT_BIN: STAND_IN });
      const { metadata, files } = readCompiledProgram(await Deno.readFile(`${folder}/drafty`));
      const graph: ModuleGraph = JSON.parse(await deno(["info", "--json", "drafty.ts"]));

      const needed = findRuntimeModules(graph);
      const ours = files.filter((path) => !NPM_FOLDER.test(path));
      const local = needed.flatMap(({ local }) =>
        local === undefined ? [] : [local.slice(fileURLToPath(ROOT).length)]
      );
      assertEquals(ours.toSorted(), local.toSorted());

      const packages = new Set(files.flatMap((path) => NPM_FOLDER.exec(path)?.[1] ?? []));
      assertEquals([...packages].toSorted(), findPackages(needed, graph));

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
        deny_import: [], // no remote imports
        prompt: false,
      });
    } finally {
      await Deno.remove(folder, { recursive: true });
    }
  },
  processProblem ?? (await exists(STAND_IN) ? undefined : `needs ${STAND_IN}`),
);

function findRuntimeModules({ roots, modules, redirects }: ModuleGraph): Module[] {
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

/** Returns the npm packages that the modules depend on, transitively. */
function findPackages(modules: readonly Module[], { npmPackages }: ModuleGraph): string[] {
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

async function exists(path: string): Promise<boolean> {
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
