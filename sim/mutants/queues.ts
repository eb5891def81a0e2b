/**
 * Bugs at the boundaries of queues, batches, blocks and tables. Sizes are small here, so that short runs
 * cross the boundaries often.
 *
 * @module
 */
import { CLIENT_ID_BYTES, type ClientResponse, type Entry, splitBatch } from "../../packraft/mod.ts";
import { Store } from "../../src/kv/mod.ts";
import {
  type AppliedWrite,
  type OnApplied,
  Sessions,
  type SessionWrite,
  type WriteResult,
} from "../../src/state_machine/mod.ts";
import type { Mutant, MutantHooks } from "../mutant.ts";
import { BUSY_CLIENTS } from "./settings.ts";

/** The number of items in a simulated queue, block or table. Several mutants misbehave at that boundary. */
const BOUNDARY = 8;

/** Returns hooks that replace every `BOUNDARY`-th response of this type with the previous one. */
function repeatsPreviousResponse(type: ClientResponse["type"]): MutantHooks {
  let count = 0;
  let last: ClientResponse | undefined;
  return {
    respond: ([response]) => {
      if (response?.type !== type) return undefined;
      const before = last;
      last = response;
      return ++count % BOUNDARY === 0 && before !== undefined ? [before] : undefined;
    },
  };
}

/** Caches fewer results than a client can have in flight, and silently evicts the oldest. */
class ShortRing extends Sessions {
  readonly #results = new Map<string, WriteResult>();

  override once<Write extends SessionWrite>(
    write: Write,
    execute: (write: Write) => AppliedWrite,
  ): WriteResult {
    const name = `${write.clientId}/${write.sequence}`;
    const known = this.#results.get(name);
    if (known !== undefined) return known;
    const result = execute(write);
    this.#results.set(name, result);
    const [oldest] = this.#results.keys();
    if (this.#results.size > BOUNDARY && oldest !== undefined) this.#results.delete(oldest);
    return result;
  }
}

/** Yields each snapshot page when the next one starts, and so drops the last. */
class LastPageLost extends Store {
  override *snapshotPages(): Generator<Uint8Array> {
    let before: Uint8Array | undefined;
    for (const page of super.snapshotPages()) {
      if (before !== undefined) yield before;
      before = page;
    }
  }
}

/**
 * Gives each entry whose index is a multiple of `BOUNDARY` (or, for a batch, just after one) the data of the
 * entry before it, if both have the same kind and command count.
 */
function withNeighbours(entries: readonly Entry[]): Entry[] {
  return entries.map((entry, at) => {
    const before = entries[at - 1];
    const isAtBoundary = entry.index % BOUNDARY < (entry.count ?? 1) && before?.kind === entry.kind;
    return isAtBoundary && before.count === entry.count ? { ...entry, data: before.data } : entry;
  });
}

/** Drops the last command from each batch of three or more. */
function withShortBatches(entries: readonly Entry[]): readonly Entry[] {
  return entries.map((entry) => {
    const { count = 1, data } = entry;
    const last = splitBatch(entry).at(-1);
    if (count < 3 || last === undefined) return entry;
    return { ...entry, count: count - 1, data: data.subarray(0, last.data.byteOffset - data.byteOffset - 4) };
  });
}

/**
 * Returns hooks that copy the last entry of each received AppendEntries request over the last entry of the
 * previous request, which the log still references.
 */
function reusesReceiveBuffer(): MutantHooks {
  let held: Uint8Array | undefined;
  return {
    receive: (message) => {
      if (message.type !== "AppendEntriesRequest") return message;
      const data = message.entries.at(-1)?.data;
      if (data === undefined) return message;
      held?.set(data.subarray(0, held.length));
      held = data;
      return message;
    },
  };
}

/** Attributes every write in a batch to the client of the first. */
class OneClientForEachBatch extends Store {
  override apply(entry: Entry, onApplied?: OnApplied): WriteResult | undefined {
    const own = { ...entry, data: entry.data.slice() };
    const [first, ...others] = splitBatch(own);
    for (const { data } of others) data.set(first?.data.subarray(0, CLIENT_ID_BYTES) ?? []);
    return super.apply(own, onApplied);
  }
}

const BATCHED_WRITES = { ...BUSY_CLIENTS, thinkMs: 10, safetyMs: 5_000 } as const;

export const QUEUE_MUTANTS: readonly Mutant[] = [
  {
    name: "pending-writes-off-by-one",
    summary: "when the queue of pending writes is compacted, a write gets the previous write's result",
    origin: "an index not adjusted with its queue; missed by drafty's tests",
    hooks: () => repeatsPreviousResponse("PutResponse"),
    settings: BUSY_CLIENTS,
  },
  {
    name: "response-buffer-reused",
    summary: "a response queued for a slow reader is sent with the previous response's bytes",
    origin: "a buffer reused during a write; missed by drafty's tests",
    hooks: () => repeatsPreviousResponse("GetResponse"),
    settings: BUSY_CLIENTS,
  },
  {
    name: "block-edge-shows-neighbour",
    summary: "the first entry of a block is sent with the data of the previous block's last entry",
    origin: "a log whose older entries are packed in blocks",
    hooks: () => ({
      send: (message) =>
        message.type === "AppendEntriesRequest"
          ? { ...message, entries: withNeighbours(message.entries) }
          : message,
    }),
    settings: BATCHED_WRITES,
  },
  {
    name: "full-batch-written-short",
    summary: "a batch is written without its last command but reported as durable",
    origin: "a buffer that was flushed one command too early",
    hooks: () => ({
      persist: (persist) => ({ ...persist, entries: withShortBatches(persist.entries) }),
    }),
    settings: { ...BATCHED_WRITES, faults: { kill: 20, partition: 20 } },
  },
  {
    name: "batch-split-in-transit",
    summary: "a follower sometimes receives a batch without its last command and later treats it as complete",
    origin: "size-limited messages, filled command by command",
    hooks: () => {
      let count = 0;
      return {
        send: (message) =>
          message.type === "AppendEntriesRequest" && message.entries.length > 0 && ++count % 3 === 0
            ? { ...message, entries: withShortBatches(message.entries) }
            : message,
      };
    },
    settings: BATCHED_WRITES,
  },
  {
    name: "log-shares-the-read-buffer",
    summary: "the receive buffer is reused while the log still references it",
    origin: "a pitfall of zero-copy decoding",
    hooks: reusesReceiveBuffer,
    settings: BATCHED_WRITES,
  },
  {
    name: "one-session-for-a-batch",
    summary: "the session is looked up once per batch, although it has writes from several clients",
    origin: "a pitfall of applying commands in batches",
    hooks: () => ({ createStore: () => new OneClientForEachBatch() }),
    settings: BATCHED_WRITES,
  },
  {
    name: "result-cache-too-small",
    summary: "the result cache is too small, so a retried write whose result was evicted runs again",
    origin: "a client window larger than the server's table",
    hooks: () => ({ createStore: () => new Store(new ShortRing()) }),
    settings: { ...BUSY_CLIENTS, network: { loss: 0.2, duplicate: 0.2, replayUpToMs: 5_000 } },
  },
  {
    name: "last-page-lost",
    summary: "a snapshot lacks its last, partial page",
    origin: "pages emitted only when the next one starts",
    hooks: () => ({ createStore: () => new LastPageLost() }),
    settings: { ...BUSY_CLIENTS, faults: { kill: 20 }, snapshotAfterBytes: 500 },
  },
];
