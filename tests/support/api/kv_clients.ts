/**
 * Runs scripts against the two unmodified Deno KV clients: Deno's built-in one, and the npm package under
 * Node.
 *
 * @module
 */
import { fileURLToPath } from "node:url";
import { assertEquals } from "@std/assert";

export const ACCESS_TOKEN = "any-token-will-do";
const SUITE = resolveScript("kv_suite.js");
const TIMEOUT_MS = 120_000;

/** Returns one line per step of `kv_suite.js`. */
export async function runSuiteInDeno(path: string): Promise<string[]> {
  return splitLines(await runInDeno(SUITE, path));
}

/** Installs the npm client without its optional local database backend, and returns `folder`. */
export async function installNpmClient(folder: string, ...otherPackages: string[]): Promise<string> {
  const flags = ["--omit=optional", "--no-audit", "--no-fund", "--no-package-lock", "--prefer-offline"];
  await run("npm", ["install", "--prefix", folder, ...flags, "@deno/kv@0.14.2", ...otherPackages]);
  return folder;
}

/** Runs the suite with the npm client installed in `folder`. */
export async function runSuiteInNode(folder: string, url: string): Promise<string[]> {
  const env = { KV_MODULE: `file://${folder}/node_modules/@deno/kv/esm/npm.js` };
  return splitLines(await run("node", [SUITE, url], env));
}

/** Runs a script with `Deno.openKv` enabled and returns its stdout. */
export async function runInDeno(program: string, ...args: string[]): Promise<string> {
  const flags = ["--quiet", "--no-lock", "--no-check", "--unstable-kv", "--allow-all"];
  return await run(Deno.execPath(), ["run", ...flags, program, ...args]);
}

/** Asserts that a program exits successfully and returns its stdout. */
export async function run(program: string, args: readonly string[], env = {}): Promise<string> {
  const { code, stdout, stderr } = await new Deno.Command(program, {
    args: [...args],
    env: { DENO_KV_ACCESS_TOKEN: ACCESS_TOKEN, NO_COLOR: "1", ...env },
    signal: AbortSignal.timeout(TIMEOUT_MS),
  }).output();
  const [output, errors] = [stdout, stderr].map((bytes) => new TextDecoder().decode(bytes));
  assertEquals(code, 0, `${program} ${args.join(" ")}: ${output}${errors}`);
  return output ?? "";
}

/** Resolves a file name relative to this module. */
export function resolveScript(name: string): string {
  return fileURLToPath(new URL(name, import.meta.url));
}

function splitLines(output: string): string[] {
  return output.trimEnd().split("\n");
}
