/** Runs the CLI in-process and captures its output. */
import { assertEquals } from "@std/assert";
import type { CliIo } from "../../../src/cli/terminal/io.ts";
import { main } from "../../../src/cli/main.ts";

export interface Captured {
  readonly exitCode: number;
  readonly out: string;
  readonly err: string;
}

/** Discards all output. Tests override the members they need. */
export const SILENT_IO: CliIo = {
  out() {},
  print: () => Promise.resolve(),
  err() {},
  input: () => new Uint8Array(),
  prompt: () => undefined,
  stream: () => ReadableStream.from([]),
  terminal: undefined,
  save() {},
  useColour: false,
  columns: undefined,
};

export function run(...args: string[]): Promise<Captured> {
  return runWith({}, ...args);
}

/** Like `run`, with overrides for the terminal or file I/O. */
export function runWith(overrides: IoOverrides, ...args: string[]): Promise<Captured> {
  return capture(main, overrides, args);
}

type IoOverrides = Partial<Omit<CliIo, "out" | "print" | "err">>;

export async function capture(
  program: typeof main,
  overrides: IoOverrides,
  args: readonly string[],
): Promise<Captured> {
  let out = "";
  let err = "";
  const decoder = new TextDecoder();
  const io: CliIo = {
    ...SILENT_IO,
    out: (data) => out += typeof data === "string" ? data : decoder.decode(data),
    print: (text) => {
      out += text;
      return Promise.resolve();
    },
    err: (text) => err += text,
    ...overrides,
  };
  const exitCode = await program(args, io);
  return { exitCode, out, err: withoutWaitNotices(err) };
}

/** Removes the notices and progress lines that appear on a busy host. `wait_notice_test.ts` checks the notices. */
export function withoutWaitNotices(stderr: string): string {
  return stderr.replaceAll(/^waiting for the cluster: .*\n/gm, "")
    .replaceAll(
      /^[\d/]+ (keys (compared|exported|imported|reverted|read from history)|MB backed up)\n/gm,
      "",
    );
}

/** Asserts that the command exited with `expectedCode` and left stdout empty. Returns stderr. */
export function failureText({ exitCode, out, err }: Captured, expectedCode: number): string {
  assertEquals([exitCode, out], [expectedCode, ""], err);
  return err;
}

/** Asserts that the command succeeded and left stderr empty. Returns stdout. */
export function successText({ exitCode, out, err }: Captured): string {
  assertEquals([exitCode, err], [0, ""]);
  return out;
}

/**
 * Checks permissions. If any are missing, `named` appends them to a test name as the reason for ignoring it.
 */
export async function permitted(
  ...names: ("net" | "read" | "write" | "run" | "env")[]
): Promise<{ isAllowed: boolean; named: (name: string) => string }> {
  const missing: string[] = [];
  for (const name of names) {
    if ((await Deno.permissions.query({ name })).state !== "granted") missing.push(`--allow-${name}`);
  }
  const reason = missing.length === 0 ? "" : ` (ignored: needs ${missing.join(" ")})`;
  return { isAllowed: missing.length === 0, named: (name) => name + reason };
}

/** Asserts that every field name in a JSON value is snake_case, recursively. */
export function assertSnakeCase(value: unknown, path = ""): void {
  if (typeof value !== "object" || value === null) return;
  for (const [name, member] of Object.entries(value)) {
    if (!Array.isArray(value) && !/^[a-z]+(_[a-z0-9]+)*$/.test(name)) {
      throw new Error(`${path}.${name} is not in snake_case`);
    }
    assertSnakeCase(member, `${path}.${name}`);
  }
}
