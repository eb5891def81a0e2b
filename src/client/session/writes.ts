/**
 * The writes of a client, from the call to its result. Each gets the fields of a session, by which it takes effect once.
 *
 * A write that waits is one object. When its answer comes, a thousand others have pushed it out of the processor's cache,
 * and each closure on the way to its promise would be another wait for memory.
 *
 * @module
 */
import {
  CLIENT_ID_BYTES,
  type ClientRequestOf,
  type ClientResponse,
  Fifo,
  type MachineField,
} from "../../../packraft/mod.ts";
import { SessionLostError } from "../errors.ts";
import type { CallLimits } from "../routing/call_limits.ts";
import type { Caller } from "../routing/caller.ts";
import { expected } from "../routing/response_types.ts";
import type { CallUser } from "../routing/retrying_call.ts";
import type { EventPlatform } from "../transport/event_platform.ts";
import type { LineClock } from "./write_queue.ts";
import { type SessionWrite, type WriteSession, WriteWindow } from "./write_window.ts";

/** How one kind of write is asked for and answered. `subject` is its key or command. */
export interface WriteKind<Result> {
  /** Whether it goes before the writes that wait for room in the session. */
  readonly urgent?: boolean;
  requestOf(
    session: WriteSession,
    subject: Uint8Array,
    value: Uint8Array,
  ): ClientRequestOf<"PutRequest" | "DeleteRequest" | "SubmitRequest">;
  resultOf(response: ClientResponse | undefined): Result;
}

export const PUT: WriteKind<{ index: number }> = {
  requestOf: ({ clientId, sequence, answeredUpTo }, key, value) => ({
    type: "PutRequest",
    clientId,
    sequence,
    answeredUpTo,
    key,
    value,
  }),
  resultOf: (response) => ({ index: expected(response, "PutResponse").index }),
};

export const DELETE: WriteKind<{ found: boolean; index: number }> = {
  requestOf: ({ clientId, sequence, answeredUpTo }, key) => ({
    type: "DeleteRequest",
    clientId,
    sequence,
    answeredUpTo,
    key,
  }),
  resultOf(response) {
    const { found, index } = expected(response, "DeleteResponse");
    return { found, index };
  },
};

export function submitTo(
  machine: MachineField,
  urgent = false,
): WriteKind<{ result: Uint8Array; index: number }> {
  return {
    urgent,
    requestOf: ({ clientId, sequence, answeredUpTo }, command) => ({
      type: "SubmitRequest",
      clientId,
      sequence,
      answeredUpTo,
      command,
      ...machine,
    }),
    resultOf(response) {
      const { result, index } = expected(response, "SubmitResponse");
      return { result, index };
    },
  };
}

const NO_VALUE = new Uint8Array();

type WriterPlatform = LineClock & Pick<EventPlatform, "randomBytes">;

/** What the writes of one client share. */
export class Writer {
  readonly caller: Caller;
  readonly isIdChosen: boolean;
  readonly barriers = new WriteBarriers();
  window: WriteWindow;
  readonly #platform: WriterPlatform;

  constructor(caller: Caller, clientId: Uint8Array | undefined, platform: WriterPlatform) {
    this.caller = caller;
    this.isIdChosen = clientId !== undefined;
    this.#platform = platform;
    this.window = new WriteWindow(
      new Uint8Array(clientId ?? platform.randomBytes(CLIENT_ID_BYTES)),
      platform,
    );
  }

  /** Calls `send` once the current barriers are released. The write's timeout keeps running. */
  defer(write: SessionWrite, send: () => void): void {
    const cancelSend = this.barriers.defer(() => {
      cancelTimer();
      send();
    });
    const cancelTimer = this.#platform.after(Math.max(0, write.deadlineMs - this.#platform.now()), () => {
      // With a fixed client id, an expired write must still use up its sequence number: a rerun has to get the same ones.
      if (!this.isIdChosen) cancelSend();
      write.expire();
    });
  }

  /** Later writes get a new client id. */
  beginSession(): void {
    this.window = new WriteWindow(this.#platform.randomBytes(CLIENT_ID_BYTES), this.#platform);
  }
}

export class Write<Result> implements SessionWrite, CallUser {
  /** Kept, because the caller may shrink its arrays after an abort. */
  sizeBytes = 0;
  readonly #writer: Writer;
  readonly #kind: WriteKind<Result>;
  readonly #limits: CallLimits;
  readonly #resolve: (result: Result) => void;
  readonly #reject: (error: unknown) => void;
  #subject: Uint8Array = NO_VALUE;
  #value: Uint8Array = NO_VALUE;
  #window: WriteWindow;
  #sequence = 0;
  #isBegunAnew = false;
  #isExpired = false;

  constructor(
    writer: Writer,
    kind: WriteKind<Result>,
    limits: CallLimits,
    resolve: (result: Result) => void,
    reject: (error: unknown) => void,
  ) {
    this.#writer = writer;
    this.#kind = kind;
    this.#limits = limits;
    this.#resolve = resolve;
    this.#reject = reject;
    this.#window = writer.window;
  }

  get deadlineMs(): number {
    return this.#limits.deadlineMs;
  }

  get urgent(): boolean {
    return this.#kind.urgent === true;
  }

  /** Sends it as soon as the session has room. */
  send(subject: Uint8Array, value: Uint8Array = NO_VALUE): void {
    this.#subject = subject;
    this.#value = value;
    this.sizeBytes = subject.length + value.length;
    // Lease renewals bypass the barriers. Other writes wait outside the window, so that they cannot fill it meanwhile.
    if (this.#writer.barriers.isBlocking && !this.urgent) this.#writer.defer(this, () => this.#enqueue());
    else this.#enqueue();
  }

  #enqueue(): void {
    this.#window = this.#writer.window;
    this.#window.add(this);
  }

  begin(session: WriteSession): void {
    if (this.#isExpired) return this.#window.end(session.sequence, false, this.sizeBytes);
    this.#sequence = session.sequence;
    this.#writer.caller.call(this.#kind.requestOf(session, this.#subject, this.#value), this.#limits, this);
  }

  expire(): void {
    if (this.#isExpired) return;
    this.#isExpired = true;
    this.#reject(this.#writer.caller.timedOutUnsent(this.#limits));
  }

  answered(responses: readonly ClientResponse[]): void {
    this.#window.end(this.#sequence, true, this.sizeBytes);
    this.#resolve(this.#kind.resultOf(responses[0]));
  }

  failed(error: unknown): void {
    const writer = this.#writer;
    // The cluster has forgotten this client id. Later writes get a new one, unless the caller chose the id.
    const isForgotten = error instanceof SessionLostError && !writer.isIdChosen;
    if (isForgotten && this.#window === writer.window) writer.beginSession();
    this.#window.end(this.#sequence, false, this.sizeBytes);
    if (!isForgotten || error.isRetry || this.#isBegunAnew) return this.#reject(error);
    // No node can have done this write, so it is sent again under the new id: a client that was idle notices nothing.
    this.#isBegunAnew = true;
    this.send(this.#subject, this.#value);
  }
}

interface Barrier {
  released: boolean;
  readonly sends: Set<() => void>;
}

/**
 * Orders a client's writes after the reads that determine where its new watches start. Sending the read first is not
 * enough: a linearizable read may include a concurrent write, and the watch would then skip that write.
 *
 * A write waits only for the barriers that precede it, so a steady stream of new watches cannot starve it.
 */
export class WriteBarriers {
  readonly #barriers = new Fifo<Barrier>();

  get isBlocking(): boolean {
    return this.#barriers.length > 0;
  }

  /** Adds a barrier and returns the idempotent function that releases it. */
  add(): () => void {
    const barrier: Barrier = { released: false, sends: new Set() };
    this.#barriers.push(barrier);
    return () => {
      barrier.released = true;
      while (this.#barriers.first?.released) {
        for (const send of this.#barriers.first.sends) send();
        this.#barriers.shift();
      }
    };
  }

  /** Calls `send` once all current barriers are released. Requires `isBlocking`. Returns a function that cancels it. */
  defer(send: () => void): () => void {
    const sends = this.#barriers.last?.sends.add(send);
    return () => sends?.delete(send);
  }
}
