/**
 * Divides the memory that connections can make a node hold. Each kind of data has its own share, so a kind that is full
 * stops only itself: clients that never read their answers do not stop writes, and no client can keep out the messages
 * of peers.
 *
 * The results that sessions remember are replicated, so their limit is the same on every node. It is taken off first,
 * and the shares are equal parts of the rest.
 *
 * The memory of the connections themselves is limited by their number: each takes about 20 KiB, up to 128 KiB for
 * the requests whose long answers wait, and 16 KiB for subscriptions.
 *
 * @module
 */
import { LEAST_MEMORY_BYTES } from "../../config/mod.ts";
import { MAX_SESSION_BYTES } from "../../state_machine/mod.ts";

/** The shares in bytes. Each says what happens when it is full. */
export interface MemoryShares {
  /**
   * Incomplete frames, one share for peers and one for clients. When it is full, the connection that has had most time
   * for its frame is closed.
   */
  readonly peerFrameBytes: number;
  readonly clientFrameBytes: number;
  /** Requests without an answer. When it is full, no more requests are read; far beyond it, long ones are refused. */
  readonly requestBytes: number;
  /**
   * Answers that clients have not taken, and room for those of reads that wait. When it is full, each client has one
   * request at a time, no more long answers are made, and slow readers are closed if others wait.
   */
  readonly answerBytes: number;
  /** Overwritten data that slow readers keep, beyond one copy. When it is full, the oldest reader is closed. */
  readonly oldDataBytes: number;
  /** Requests over HTTP, from their first byte to their answer. When it is full, more are refused. */
  readonly httpRequestBytes: number;
  /** Long answers over HTTP that clients have not taken. When it is full, the next ones wait. */
  readonly httpAnswerBytes: number;
}

const SHARE_COUNT = 7;
/** With this limit each share has 32 MiB. */
const DEFAULT_BYTES = 288 * 1024 * 1024;
/** The default limit as a part of the machine's memory, where that memory is small. */
const DEFAULT_PART = 1 / 8;

/**
 * @param limitBytes the configured limit, if there is one
 * @param machineBytes the memory of the machine; 0 if unknown
 */
export function memorySharesOf(limitBytes: number | undefined, machineBytes: number): MemoryShares {
  const part = machineBytes === 0 ? DEFAULT_BYTES : machineBytes * DEFAULT_PART;
  const totalBytes = limitBytes ?? Math.max(LEAST_MEMORY_BYTES, Math.min(DEFAULT_BYTES, part));
  const share = Math.floor((totalBytes - MAX_SESSION_BYTES) / SHARE_COUNT);
  return {
    peerFrameBytes: share,
    clientFrameBytes: share,
    requestBytes: share,
    answerBytes: share,
    oldDataBytes: share,
    httpRequestBytes: share,
    httpAnswerBytes: share,
  };
}
