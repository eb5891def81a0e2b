/**
 * What a rule is tried on, and how it compares and shows what it finds.
 *
 * @module
 */
import { digestOf } from "../mod.ts";
import type { Lend, MachineHost } from "./machine_host.ts";

export interface Trial {
  /** A new machine, in its first state. Without `lend` it gets its bytes as on a node. */
  readonly make: (lend?: Lend) => MachineHost;
  readonly questions: readonly Uint8Array[];
  readonly watched: readonly Uint8Array[];
  readonly commands: readonly Uint8Array[];
}

/** What can be seen of a state. */
interface SeenState {
  readonly pages: number;
  readonly digest: number;
  readonly answers: readonly number[];
}

export function stateOf(host: MachineHost, { questions }: Trial): SeenState {
  const answers = questions.map((question) => digestOfAll(host.query(question)));
  return { pages: pagesOf(host), digest: host.machine.digest >>> 0, answers };
}

export function differenceOf(a: SeenState, b: SeenState, when: string): string | undefined {
  if (a.answers.join() !== b.answers.join()) return `${when} its answers were different`;
  if (a.pages !== b.pages) return `${when} its pages were different`;
  return a.digest === b.digest ? undefined : `${when} its digest was different`;
}

export function pagesOf({ machine }: MachineHost): number {
  return digestOfAll(machine.capture());
}

/** One number for pieces of bytes, their lengths included. */
export function digestOfAll(pieces: Iterable<Uint8Array>): number {
  const numbers = [...pieces].flatMap((piece) => [piece.length, digestOf(piece)]);
  return digestOf(new Uint8Array(Float64Array.from(numbers).buffer));
}

const MAX_SHOWN_BYTES = 32;

export function shown(bytes: Uint8Array = new Uint8Array()): string {
  if (bytes.length === 0) return "no bytes";
  const cut = bytes.length > MAX_SHOWN_BYTES ? `… (${bytes.length} B)` : "";
  return `0x${bytes.subarray(0, MAX_SHOWN_BYTES).toHex()}${cut}`;
}
