/**
 * Registers tests that spawn processes. A test is skipped, with a printed reason, if a permission or program
 * is missing.
 *
 * @module
 */
import { straceProblem } from "./processes/strace.ts";
import { getProcessLimits } from "../../src/platform/host_info.ts";

const REQUIRED_PERMISSIONS = ["run", "net", "read", "write"] as const;

/** Why process tests must be skipped, or undefined if they can run. */
export const processProblem: string | undefined = await missingPermissions();

/** Why a test that needs these programs must be skipped. */
export function programProblem(...programs: string[]): string | undefined {
  if (processProblem !== undefined) return processProblem;
  const missing = programs.find((name) =>
    !new Deno.Command("sh", { args: ["-c", `command -v ${name}`] }).outputSync().success
  );
  return missing && `needs ${missing} on the PATH`;
}

/** Why a test that needs this many file descriptors must be skipped. */
export function descriptorProblem(count: number): string | undefined {
  if (processProblem !== undefined) return processProblem;
  const { openFiles } = getProcessLimits();
  return openFiles > 0 && openFiles < count ? `needs ulimit -n ${count}, got ${openFiles}` : undefined;
}

/** `Deno.test` for a test that spawns processes. It is skipped if `problem` is set. */
export function testOnProcesses(
  name: string,
  run: (context: Deno.TestContext) => Promise<void>,
  problem: string | undefined = processProblem,
): void {
  if (problem !== undefined) console.warn(`ignored: ${name}: ${problem}`);
  Deno.test({ name, ignore: problem !== undefined, fn: run });
}

/** Like `testOnProcesses`, but also requires strace. Resolves once the test is registered. */
export async function testWithStrace(name: string, run: () => Promise<void>): Promise<void> {
  testOnProcesses(name, run, processProblem ?? await (straceCheck ??= straceProblem()));
}

let straceCheck: Promise<string | undefined> | undefined;

/**
 * Reads a repeat count or duration from the environment. Returns the default if the variable is unset or not
 * readable.
 */
export async function countFromEnvironment(name: string, defaultCount: number): Promise<number> {
  const { state } = await Deno.permissions.query({ name: "env", variable: name });
  const text = state === "granted" ? Deno.env.get(name) : undefined;
  if (text === undefined) return defaultCount;
  const count = Number(text);
  if (!Number.isSafeInteger(count) || count < 1) {
    throw new RangeError(`${name} must be a positive integer, got "${text}"`);
  }
  return count;
}

async function missingPermissions(): Promise<string | undefined> {
  const states = await Promise.all(REQUIRED_PERMISSIONS.map((name) => Deno.permissions.query({ name })));
  const missing = REQUIRED_PERMISSIONS.filter((_, at) => states[at]?.state !== "granted");
  return missing.length === 0 ? undefined : `needs --allow-${missing.join(" --allow-")}`;
}
