/**
 * Bugs at the edges of queues, batches, blocks and tables: all goes well until so many wait that the next buffer, page or
 * turn begins. The sizes are small here, so that a short run comes to the edges often.
 *
 * @module
 */
import { CLIENT_ID_BYTES, type ClientResponse, type Entry, singlesOf } from "../../../packraft/mod.ts";
import { Store } from "../../kv/mod.ts";
import {
  type Done,
  type OnApplied,
  Sessions,
  type SessionWrite,
  type WriteResult,
} from "../../state_machine/mod.ts";
import type { Mutant, MutantHooks } from "../mutant.ts";
import { BUSY_CLIENTS } from "./settings.ts";

/** Where the next buffer, block or turn begins. */
const EDGE = 8;

/** At each edge a request gets the answer of the request before it. */
function slips(type: ClientResponse["type"]): MutantHooks {
  let count = 0;
  let last: ClientResponse | undefined;
  return {
    respond: ([response]) => {
      if (response?.type !== type) return undefined;
      const before = last;
      last = response;
      return ++count % EDGE === 0 && before !== undefined ? [before] : undefined;
    },
  };
}

/** Has room for fewer results than one client has under way, and forgets the oldest without noting that it did. */
class ShortRing extends Sessions {
  readonly #results = new Map<string, WriteResult>();

  override once<Write extends SessionWrite>(write: Write, execute: (write: Write) => Done): WriteResult {
    const name = `${write.clientId}/${write.sequence}`;
    const known = this.#results.get(name);
    if (known !== undefined) return known;
    const result = execute(write);
    this.#results.set(name, result);
    const [oldest] = this.#results.keys();
    if (this.#results.size > EDGE && oldest !== undefined) this.#results.delete(oldest);
    return result;
  }
}

/** Hands out the pages of a snapshot when the next one begins; so nobody hands out the last. */
class LastPageLost extends Store {
  override *snapshotPages(): Generator<Uint8Array> {
    let before: Uint8Array | undefined;
    for (const page of super.snapshotPages()) {
      if (before !== undefined) yield before;
      before = page;
    }
  }
}

/** The entry at an edge has the data of its neighbour. */
function withNeighbours(entries: readonly Entry[]): Entry[] {
  return entries.map((entry, at) => {
    const before = entries[at - 1];
    const isAtEdge = entry.index % EDGE < (entry.count ?? 1) && before?.kind === entry.kind;
    return isAtEdge && before.count === entry.count ? { ...entry, data: before.data } : entry;
  });
}

/** The same entries, but a batch of several commands without its last one. */
function withShortBatches(entries: readonly Entry[]): readonly Entry[] {
  return entries.map((entry) => {
    const { count = 1, data } = entry;
    const last = singlesOf(entry).at(-1);
    if (count < 3 || last === undefined) return entry;
    return { ...entry, count: count - 1, data: data.subarray(0, last.data.byteOffset - data.byteOffset - 4) };
  });
}

/** What was received last is overwritten by what comes next, though the log holds on to it. */
function readsOverTheLog(): MutantHooks {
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

/** Takes all writes that follow each other in a batch for those of the client of the first. */
class OneClientForEachBatch extends Store {
  override apply(entry: Entry, onApplied?: OnApplied): WriteResult | undefined {
    const own = { ...entry, data: entry.data.slice() };
    const [first, ...others] = singlesOf(own);
    for (const { data } of others) data.set(first?.data.subarray(0, CLIENT_ID_BYTES) ?? []);
    return super.apply(own, onApplied);
  }
}

const TOGETHER = { ...BUSY_CLIENTS, thinkMs: 10, safetyMs: 5_000 } as const;

export const QUEUE_MUTANTS: readonly Mutant[] = [
  {
    name: "waiting-writes-slip",
    summary:
      "when the queue of waiting writes is moved up, one is answered with the result of the write before",
    origin: "an index that was not moved with its queue; found by none of drafty's tests",
    hooks: () => slips("PutResponse"),
    settings: BUSY_CLIENTS,
  },
  {
    name: "slow-reader-gets-an-old-answer",
    summary: "of several answers that wait for one reader, one leaves with the bytes of the answer before",
    origin: "a buffer filled again while it was being written; found by none of drafty's tests",
    hooks: () => slips("GetResponse"),
    settings: BUSY_CLIENTS,
  },
  {
    name: "block-edge-shows-neighbour",
    summary: "the first entry of a block is sent with the data of the last entry of the block before",
    origin: "a log whose older entries are packed in blocks",
    hooks: () => ({
      send: (message) =>
        message.type === "AppendEntriesRequest"
          ? { ...message, entries: withNeighbours(message.entries) }
          : message,
    }),
    settings: TOGETHER,
  },
  {
    name: "full-batch-written-short",
    summary: "a batch is written without its last command, and reported as durable",
    origin: "a buffer that was flushed one command too early",
    hooks: () => ({
      persist: (persist) => ({ ...persist, entries: withShortBatches(persist.entries) }),
    }),
    settings: { ...TOGETHER, faults: { kill: 20, partition: 20 } },
  },
  {
    name: "batch-parted-on-its-way",
    summary:
      "a follower is sometimes sent a batch without its last command, and takes the whole for known later",
    origin: "messages of a greatest length, filled command by command",
    hooks: () => {
      let count = 0;
      return {
        send: (message) =>
          message.type === "AppendEntriesRequest" && message.entries.length > 0 && ++count % 3 === 0
            ? { ...message, entries: withShortBatches(message.entries) }
            : message,
      };
    },
    settings: TOGETHER,
  },
  {
    name: "log-shares-the-read-buffer",
    summary: "the next message is read into the memory in which the log has the last one",
    origin: "what keeping the bytes of a message as they came tempts to",
    hooks: readsOverTheLog,
    settings: TOGETHER,
  },
  {
    name: "one-session-for-a-batch",
    summary: "the session is looked up once for a batch, though it has writes of several clients",
    origin: "what applying a batch in one go tempts to",
    hooks: () => ({ makeStore: () => new OneClientForEachBatch() }),
    settings: TOGETHER,
  },
  {
    name: "ring-of-results-too-short",
    summary:
      "fewer results are kept than may have to be repeated, and a write whose result is gone is done again",
    origin: "a window of the client larger than the table of the server",
    hooks: () => ({ makeStore: () => new Store(new ShortRing()) }),
    settings: { ...BUSY_CLIENTS, network: { loss: 0.2, duplicate: 0.2, replayUpToMs: 5_000 } },
  },
  {
    name: "last-page-lost",
    summary: "a snapshot lacks its last page, which was not full",
    origin: "pages that are handed out when the next one begins",
    hooks: () => ({ makeStore: () => new LastPageLost() }),
    settings: { ...BUSY_CLIENTS, faults: { kill: 20 }, snapshotAfterBytes: 500 },
  },
];
