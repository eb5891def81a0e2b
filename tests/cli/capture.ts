/**
 * The command line run inside the test, with what it prints.
 */
import { assertEquals } from "@std/assert";
import type { CliIo } from "../../src/cli/terminal/io.ts";
import { main } from "../../src/cli/main.ts";

export interface Captured {
  readonly exitCode: number;
  readonly out: string;
  readonly err: string;
}

/** An io that keeps nothing, for tests that bring a part of their own. */
export const SILENT_IO: CliIo = {
  out() {},
  print: () => Promise.resolve(),
  err() {},
  input: () => new Uint8Array(),
  ask: () => undefined,
  stream: () => ReadableStream.from([]),
  terminal: undefined,
  save() {},
  isColourful: false,
  columns: undefined,
};

export function run(...args: string[]): Promise<Captured> {
  return runWith({}, ...args);
}

/** The same with another screen, or other files. */
export async function runWith(
  surroundings: Partial<Omit<CliIo, "out" | "print" | "err">>,
  ...args: string[]
): Promise<Captured> {
  let [out, err] = ["", ""];
  const decoder = new TextDecoder();
  const io: CliIo = {
    ...SILENT_IO,
    out: (data) => out += typeof data === "string" ? data : decoder.decode(data),
    print: (text) => {
      out += text;
      return Promise.resolve();
    },
    err: (text) => err += text,
    ...surroundings,
  };
  const exitCode = await main(args, io);
  return { exitCode, out, err };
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

/** Whether the tests of this file may run; and the name of a test, with the reason where it may not. */
export async function permitted(
  ...names: ("net" | "read" | "write" | "run" | "env")[]
): Promise<{ isAllowed: boolean; named: (sentence: string) => string }> {
  const missing: string[] = [];
  for (const name of names) {
    if ((await Deno.permissions.query({ name })).state !== "granted") missing.push(`--allow-${name}`);
  }
  const reason = missing.length === 0 ? "" : ` (ignored: needs ${missing.join(" ")})`;
  return { isAllowed: missing.length === 0, named: (sentence) => sentence + reason };
}

/** Every JSON value of this program: names in snake_case, whatever they are the names of. */
export function assertSpelling(value: unknown, path = ""): void {
  if (typeof value !== "object" || value === null) return;
  for (const [name, member] of Object.entries(value)) {
    if (!Array.isArray(value) && !/^[a-z]+(_[a-z0-9]+)*$/.test(name)) {
      throw new Error(`${path}.${name} is not in snake_case`);
    }
    assertSpelling(member, `${path}.${name}`);
  }
}
