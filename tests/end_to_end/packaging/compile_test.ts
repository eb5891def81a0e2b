/**
 * Checks that the `deno compile` binary embeds exactly the files it needs.
 *
 * The real runtime (denort) would have to be downloaded. Any executable can replace it, since the binary is
 * only inspected.
 */
import { readdirSync } from "node:fs";
import { DatabaseSync } from "node:sqlite";
import { WARM_UP_ARGUMENTS, writeScript } from "../../../tools/build.ts";
import { VARIABLES } from "../../../tools/permissions.ts";
import { assertEquals, assertGreater, assertMatch, assertStringIncludes } from "@std/assert";
import { processProblem, testOnProcesses } from "../../support/registration.ts";
import { readCompiledProgram } from "./compiled_program.ts";

const ROOT = new URL("../../../", import.meta.url);
/** Any ELF file. */
const STAND_IN = "/bin/true";
/** The console exporter keeps the building Deno from sending anything. */
const TRACING = { OTEL_DENO: "true", OTEL_EXPORTER_OTLP_PROTOCOL: "console" };
/** Matches the bundler's comment before a test-only module. */
const TEST_CODE =
  /^\/\/ ((tests|tools|bench)\/|\S*\/(axe-core|fast-check|parse-prometheus-text-format|playwright-core)\/|\S*deno-std\/[^/]+\/(assert|expect|testing)\/)\S+$/gm;

testOnProcesses(
  "the compiled binary has only the chunks and the required permissions, and no code cache",
  async () => {
    const folder = await Deno.makeTempDir({ prefix: "drafty-compile-" });
    try {
      await deno(["task", "build", `${folder}/drafty`, Deno.build.target], {
        DENORT_BIN: STAND_IN,
        ...TRACING,
      });
      const binary = await Deno.readFile(`${folder}/drafty`);
      const { metadata, files } = readCompiledProgram(binary);
      assertEquals([...files.keys()].filter((name) => !name.endsWith(".js")), []);
      const bundle = [...files.values()].join("\n");
      const imported = [...bundle.matchAll(/"\.\/([\w-]+-[A-Z\d]{8}\.js)"/g)].map(([, name]) => name!);
      assertGreater(imported.length, 0);
      assertEquals(imported.filter((name) => !files.has(name)), [], "imported chunks that are not embedded");
      assertEquals(bundle.match(TEST_CODE), null);
      // A library that calls require() adds such an import, which doubles the startup time of every command.
      assertEquals(bundle.match(/^import .* from "node:.*/gm), null);
      // Every command parses these, so the server must be in other chunks.
      assertEquals(
        readWithImports(files, "drafty.js").match(/^\/\/ src\/(api|kv|net|node|replica|service)\/.*/gm),
        null,
      );
      assertEquals(metadata.entrypoint_key, "drafty.js");
      assertEquals(metadata.code_cache_key, null);
      assertEquals(metadata.otel_config.tracing_enabled, false);
      const granted = Object.entries(metadata.permissions).filter(([name, value]) =>
        value !== null && name !== "allow_import"
      );
      assertEquals(Object.fromEntries(granted), {
        allow_env: [...VARIABLES, "DENO_V8_FLAGS", "OTEL_DENO"],
        allow_net: [],
        allow_read: [],
        allow_run: [],
        allow_sys: ["hostname", "statfs", "systemMemoryInfo"],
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

testOnProcesses("the build falls back to a script if the compiled program is not drafty", async () => {
  const folder = await Deno.makeTempDir({ prefix: "drafty-compile-" });
  try {
    const output = await deno(["task", "build", `${folder}/drafty`], { DENORT_BIN: STAND_IN });
    assertStringIncludes(output, "smoke test failed");
    assertEquals((await Deno.readTextFile(`${folder}/drafty`)).slice(0, 2), "#!");
    await assertLauncherFailures(folder);
    await assertNoUpdateCheck(folder);
    await assertWarmUpFillsCodeCache(folder);
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
}, processProblem ?? (await exists(STAND_IN) ? undefined : `needs ${STAND_IN}`));

testOnProcesses(
  "the launcher leaves a user's variable alone, for the programs that drafty runs",
  async () => {
    const script = await Deno.makeTempFile({ prefix: "drafty-launcher-" });
    try {
      await writeScript(script, 'new Deno.Command("printenv", { args: ["D"] }).spawn();', Deno.execPath());
      const { stdout } = await new Deno.Command(script, { env: { D: "mine" } }).output();
      assertEquals(new TextDecoder().decode(stdout), "mine\n");
    } finally {
      await Deno.remove(script);
    }
  },
);

/** Repeats the build's warm-up with an empty cache, which the smoke test has not filled. */
async function assertWarmUpFillsCodeCache(folder: string): Promise<void> {
  const cache = await Deno.makeTempDir({ dir: folder });
  await new Deno.Command(`${folder}/drafty`, { args: WARM_UP_ARGUMENTS, env: { DENO_DIR: cache } }).output();
  const name = readdirSync(cache).find((name) => /^v8_code_cache_v\d+$/.test(name));
  using database = new DatabaseSync(`${cache}/${name}`);
  const modules = database.prepare("SELECT specifier FROM codecache").all().map((row) => row.specifier).join(
    "\n",
  );
  assertMatch(modules, /\/drafty$/m);
  assertMatch(modules, /\/quick-\w+\.js$/m);
}

/** Launcher failures must not use Deno's exit code 1, which drafty uses for "key not found". */
async function assertLauncherFailures(folder: string): Promise<void> {
  const inDeletedDirectory = `mkdir gone && cd gone && rmdir ../gone && ../drafty client get k`;
  const withoutDeno =
    `sed "2s|_deno='[^']*'|_deno=/nowhere/deno|" drafty > moved; PATH=/usr/bin:/bin sh moved help`;
  for (const script of [inDeletedDirectory, withoutDeno]) {
    const { code, stderr } = await new Deno.Command("sh", { args: ["-c", script], cwd: folder }).output();
    const message = new TextDecoder().decode(stderr);
    assertEquals(code, 70, message);
    assertMatch(message, /^drafty: .*(has been deleted|needs Deno 2)/m);
  }
}

/** Runs the launcher with a stand-in for Deno that prints the variable. */
async function assertNoUpdateCheck(folder: string): Promise<void> {
  await Deno.writeTextFile(`${folder}/stand-in`, "#!/bin/sh\nprintenv DENO_NO_UPDATE_CHECK\n", {
    mode: 0o755,
  });
  const script =
    `sed "2s|_deno='[^']*'|_deno=./stand-in|" drafty > moved; unset DENO_NO_UPDATE_CHECK; sh moved serve`;
  const { stdout } = await new Deno.Command("sh", { args: ["-c", script], cwd: folder }).output();
  assertEquals(new TextDecoder().decode(stdout), "1\n");
}

/** The text of a chunk, and of those that it imports statically. */
function readWithImports(files: ReadonlyMap<string, string>, name: string): string {
  const text = files.get(name)!;
  const imports = [...text.matchAll(/(?:from|import) "\.\/(chunk-\w+\.js)"/g)];
  return [text, ...imports.map(([, chunk]) => readWithImports(files, chunk!))].join("\n");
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
