/**
 * Runs programs that use the two clients of Deno KV as they are: Deno's own, and npm's under Node.
 *
 * @module
 */
import { fileURLToPath } from "node:url";
import { assertEquals } from "@std/assert";

const ACCESS_TOKEN = "any-token-will-do";
const SUITE = fileOf("kv_suite.js");
const LIMIT_MS = 120_000;

/** The steps of `kv_suite.js`, each a line. */
export async function suiteInDeno(path: string): Promise<string[]> {
  return linesOf(await runInDeno(SUITE, path));
}

/** The same, with npm's client, which is in this folder. */
export async function suiteInNode(folder: string, url: string): Promise<string[]> {
  const env = { KV_MODULE: `file://${folder}/node_modules/@deno/kv/esm/npm.js` };
  return linesOf(await run("node", [SUITE, url], env));
}

/** Runs a program with `Deno.openKv`. Resolves to what it prints. */
export async function runInDeno(program: string, ...args: string[]): Promise<string> {
  const flags = ["--quiet", "--no-lock", "--no-check", "--unstable-kv", "--allow-all"];
  return await run(Deno.execPath(), ["run", ...flags, program, ...args]);
}

/** Runs a program to its end, which must be a good one. Resolves to what it prints. */
export async function run(program: string, args: readonly string[], env = {}): Promise<string> {
  const { code, stdout, stderr } = await new Deno.Command(program, {
    args: [...args],
    env: { DENO_KV_ACCESS_TOKEN: ACCESS_TOKEN, NO_COLOR: "1", ...env },
    signal: AbortSignal.timeout(LIMIT_MS),
  }).output();
  const [output, errors] = [stdout, stderr].map((bytes) => new TextDecoder().decode(bytes));
  assertEquals(code, 0, `${program} ${args.join(" ")}: ${output}${errors}`);
  return output ?? "";
}

/** The path of a program that stands beside this module. */
export function fileOf(name: string): string {
  return fileURLToPath(new URL(name, import.meta.url));
}

function linesOf(output: string): string[] {
  return output.trimEnd().split("\n");
}
