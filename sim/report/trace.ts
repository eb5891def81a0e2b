/**
 * The trace of a run: a hash of all events for determinism checks and, optionally, human-readable lines.
 *
 * @module
 */
import type { ClientRequest, ClientResponse, PeerMessage } from "../../packraft/mod.ts";
import type { ReplicaEvent } from "../../src/replica/mod.ts";

/** The category of a line, used to rank it for the report. */
export type TraceKind =
  /** Injected by the plan or the scenario. */
  | "fault"
  /** A process starts or exits. */
  | "lifecycle"
  /** A node changes its role. */
  | "role"
  /** Entries are removed from a log. */
  | "log"
  /** Entries are committed. */
  | "commit"
  /** Between nodes. */
  | "message"
  /** A message between nodes that did not arrive. */
  | "lost"
  /** Between a client and a node. */
  | "client"
  /** Marked by a scenario as essential to its report. */
  | "highlight"
  | "note";

/**
 * The kind of trace line for each kind of replica event. Events that are not listed here get the kind "note".
 */
export const KIND_OF_EVENT: { readonly [Kind in ReplicaEvent["kind"]]?: TraceKind } = {
  role: "role",
  truncated: "log",
  committed: "commit",
};

/** Structured data of a line, so that scenarios and reports need not parse its text. */
interface TraceSubject {
  /** The sender of `message`. */
  readonly from?: number;
  readonly message?: PeerMessage;
  /** Set instead of `message` on lines of kind "lost". */
  readonly lostMessage?: PeerMessage;
  /** The client request that the line shows. Also set on the line for that request's response. */
  readonly request?: ClientRequest;
  readonly response?: ClientResponse;
  readonly event?: ReplicaEvent;
  /** The error that stopped a node. */
  readonly error?: unknown;
}

export interface TraceLine extends TraceSubject {
  readonly atMs: number;
  readonly kind: TraceKind;
  readonly text: string;
}

export class Trace {
  /** If false, only the hash is computed. */
  readonly isRecording: boolean;
  readonly lines: TraceLine[] = [];
  #low = 0x811c9dc5;
  #high = 0x01000193;

  constructor(isRecording: boolean) {
    this.isRecording = isRecording;
  }

  /** Mixes numbers into the hash. */
  mix(a: number, b: number, c: number, d: number): void {
    this.#mixOne(a);
    this.#mixOne(b);
    this.#mixOne(c);
    this.#mixOne(d);
  }

  /** Adds a line. `text` is called only when recording. */
  log(atMs: number, text: () => string, kind: TraceKind = "note", subject?: TraceSubject): void {
    if (this.isRecording) this.lines.push({ atMs, kind, text: text(), ...subject });
  }

  /** The hash as 16 hex digits. */
  get hash(): string {
    return hex(this.#high) + hex(this.#low);
  }

  #mixOne(value: number): void {
    // Times are fractional; a resolution of 1/4096 ms is enough to distinguish runs.
    const whole = Math.floor(value * 4096);
    this.#low = Math.imul(this.#low ^ whole, 0x01000193) >>> 0;
    this.#high = (Math.imul(this.#high ^ Math.floor(whole / 0x1_0000_0000) ^ this.#low, 0x85ebca6b) >>> 0) ^
      (this.#high >>> 13);
  }
}

function hex(value: number): string {
  return (value >>> 0).toString(16).padStart(8, "0");
}

/** Whether the line shows a client sending a request. */
export function isClientRequest({ request, response }: TraceLine): boolean {
  return request !== undefined && response === undefined;
}

/**
 * Returns the kind of trace line for a client request or its response. Every connection starts with a hello,
 * so a hello is a "note", which reports omit.
 */
export function kindOfRequest({ type }: ClientRequest): TraceKind {
  return type === "HelloRequest" ? "note" : "client";
}
