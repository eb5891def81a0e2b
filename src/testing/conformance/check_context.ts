/**
 * The input to a conformance rule, and helpers that compare and format states.
 *
 * @module
 */
import { hashBytes } from "../../state_machine/mod.ts";
import type { CopyInput, MachineHost } from "./machine_host.ts";

export interface CheckContext {
  /** Creates a state machine in its initial state. By default, inputs are views into larger buffers. */
  readonly create: (copyInput?: CopyInput) => MachineHost;
  readonly queries: readonly Uint8Array[];
  readonly subscriptionQueries: readonly Uint8Array[];
  readonly commands: readonly Uint8Array[];
}

/** Hashes of everything observable about a state. */
interface ObservedState {
  readonly pages: number;
  readonly digest: number;
  readonly results: readonly number[];
}

export function observeState(host: MachineHost, { queries }: CheckContext): ObservedState {
  const results = queries.map((query) => hashChunks(host.query(query)));
  return { pages: hashSnapshot(host), digest: host.machine.digest >>> 0, results };
}

export function diffStates(a: ObservedState, b: ObservedState, when: string): string | undefined {
  if (a.results.join() !== b.results.join()) return `query results differed ${when}`;
  if (a.pages !== b.pages) return `snapshot pages differed ${when}`;
  return a.digest === b.digest ? undefined : `the digest differed ${when}`;
}

export function hashSnapshot({ machine }: MachineHost): number {
  return hashChunks(machine.snapshot());
}

/** Hashes the contents and lengths of all chunks. */
export function hashChunks(chunks: Iterable<Uint8Array>): number {
  const numbers = [...chunks].flatMap((chunk) => [chunk.length, hashBytes(chunk)]);
  return hashBytes(new Uint8Array(Float64Array.from(numbers).buffer));
}

const MAX_SHOWN_BYTES = 32;

export function formatBytes(bytes: Uint8Array = new Uint8Array()): string {
  if (bytes.length === 0) return "(empty)";
  const cut = bytes.length > MAX_SHOWN_BYTES ? `… (${bytes.length} B)` : "";
  return `0x${bytes.subarray(0, MAX_SHOWN_BYTES).toHex()}${cut}`;
}
