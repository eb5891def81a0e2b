/**
 * Commands and questions of the store in bytes, with what is usual filled in.
 *
 * @module
 */
import {
  type Atomic,
  ATOMIC_RESULT,
  type AtomicResult,
  ByteReader,
  ByteWriter,
  type Mutation,
  PLAIN_MUTATION,
  type Range,
  READ_ANSWER,
  type ReadAnswer,
  STORE_COMMANDS,
  STORE_QUESTIONS,
  type TypeOf,
} from "../../packraft/mod.ts";
import { PAUSE } from "../../src/state_machine/mod.ts";
import { bytes } from "./commands.ts";

type Commands = typeof STORE_COMMANDS;
type Questions = typeof STORE_QUESTIONS;

export function commandOf<Name extends keyof Commands>(
  name: Name,
  fields: TypeOf<Commands[Name]["schema"]>,
): Uint8Array {
  const { number, schema } = STORE_COMMANDS[name];
  const writer = new ByteWriter();
  writer.u8(0);
  writer.u8(number);
  schema.write(writer, fields as never);
  return writer.finish();
}

export function questionOf<Name extends keyof Questions>(
  name: Name,
  fields: TypeOf<Questions[Name]["schema"]>,
): Uint8Array {
  const { number, schema } = STORE_QUESTIONS[name];
  const writer = new ByteWriter();
  writer.u8(0);
  writer.u8(number);
  schema.write(writer, fields as never);
  return writer.finish();
}

const NO_BYTES = new Uint8Array();
export function mutation(
  kind: Mutation["kind"],
  key: string,
  value: string | Uint8Array = "",
  rest: Partial<Mutation> = {},
): Mutation {
  const valueBytes = typeof value === "string" ? bytes(value) : value;
  return { ...PLAIN_MUTATION, kind, key: bytes(key), value: valueBytes, ...rest };
}

export function atomic(mutations: Mutation[], rest: Partial<Atomic> = {}): Uint8Array {
  return commandOf("atomic", { space: "", checks: [], mutations, ...rest });
}

export function resultIn(result: Uint8Array): AtomicResult {
  return ATOMIC_RESULT.read(new ByteReader(result));
}

export function range(rest: Partial<Range> = {}): Range {
  return { from: NO_BYTES, before: NO_BYTES, limit: 0, reverse: false, select: "pairs", ...rest };
}

/** The answers to a read, without the pauses between them. */
export function answersIn(answers: Iterable<Uint8Array>): ReadAnswer[] {
  return [...answers].filter((answer) => answer !== PAUSE)
    .map((answer) => READ_ANSWER.read(new ByteReader(answer)));
}
