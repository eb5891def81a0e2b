/**
 * Command and log entry builders for the store's tests.
 *
 * @module
 */
import type { Entry } from "../../../packraft/mod.ts";
import { type Command, encodeCommand } from "../../../src/kv/mod.ts";
import type { WriteResult } from "../../../src/state_machine/mod.ts";

const encoder = new TextEncoder();

export function bytes(text: string): Uint8Array {
  return encoder.encode(text);
}

export function clientId(number: number): Uint8Array {
  const id = new Uint8Array(16);
  new DataView(id.buffer).setUint32(12, number);
  return id;
}

export function put(
  client: number,
  sequence: number,
  key: string,
  value: string,
  acknowledgedUpTo = 0,
): Command {
  return {
    kind: "put",
    clientId: clientId(client),
    sequence,
    acknowledgedUpTo,
    key: bytes(key),
    value: bytes(value),
  };
}

export function remove(client: number, sequence: number, key: string, acknowledgedUpTo = 0): Command {
  const value = new Uint8Array();
  return { kind: "delete", clientId: clientId(client), sequence, acknowledgedUpTo, key: bytes(key), value };
}

export function createEntry(index: number, command: Command): Entry {
  return { index, term: 1, kind: "command", data: encodeCommand(command) };
}

/** The part of a write result that a client sees. */
export function summarizeResult(result: WriteResult | undefined): unknown {
  if (result?.kind !== "done") return result;
  const { index, result: [found] } = result;
  return found === undefined ? { kind: "put", index } : { kind: "delete", index, found: found === 1 };
}
