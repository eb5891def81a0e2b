/**
 * Client-visible bugs in reads, retries and responses.
 *
 * @module
 */
import { NO_METADATA } from "../../packraft/mod.ts";
import { Store } from "../../src/kv/mod.ts";
import {
  type AppliedWrite,
  type LoggedCommand,
  Sessions,
  type SessionWrite,
  type WriteResult,
} from "../../src/state_machine/mod.ts";
import type { Mutant } from "../mutant.ts";
import { BUSY_CLIENTS } from "./settings.ts";

/** No deduplication: every retry is a new write. */
class NoSessions extends Sessions {
  override once<Write>(write: Write, execute: (write: Write) => AppliedWrite): WriteResult {
    return execute(write);
  }
}

/** Applies ordered writes as they arrive. */
class UnorderedSessions extends Sessions {
  override once<Write extends SessionWrite>(
    write: Write,
    execute: (write: Write) => AppliedWrite,
  ): WriteResult {
    const { clientId, sequence, acknowledgedUpTo, digest, principal } = write;
    return super.once({ clientId, sequence, acknowledgedUpTo, digest, principal }, () => execute(write));
  }
}

/** Restores keys from a snapshot, but not sessions. */
class SessionsLostWithSnapshot extends Store {
  override restore(pages: Iterable<Uint8Array>): void {
    super.restore(pages);
    this.sessions.clear();
  }
}

/** Reads the state lazily while the snapshot is written, instead of when it was requested. */
class LiveSnapshots extends Store {
  override *snapshotPages(): Generator<Uint8Array> {
    yield* super.snapshotPages();
  }
}

/** Throws when deleting a missing key. */
class BrittleStore extends Store {
  protected override execute(write: LoggedCommand) {
    const before = this.keyCount;
    const done = super.execute(write);
    const isDelete = done.kind === "done" && done.result.length > 0;
    if (isDelete && this.keyCount === before) throw new Error("KeyError");
    return done;
  }
}

const RETRIES = { loss: 0.2, duplicate: 0.2, replayUpToMs: 500 } as const;

export const SERVICE_MUTANTS: readonly Mutant[] = [
  {
    name: "reads-without-quorum",
    summary: "a leader serves reads without confirming its leadership",
    origin: "etcd #20418; the paused leader",
    rules: { readConfirmed: () => true },
    scenario: "paused-leader-read",
  },
  {
    name: "reads-before-own-commit",
    summary: "a new leader serves reads before it has committed an entry of its term",
    origin: "section 8; redisraft #18",
    rules: { mayServeReads: () => true },
    settings: { faults: { kill: 20, partition: 20 }, thinkMs: 50 },
  },
  {
    name: "reads-before-applying",
    summary: "a node serves a read before it has applied the read index",
    origin: "thesis, 6.4, step 4",
    rules: { mayReleaseRead: () => true },
    scenario: "follower-read-race",
  },
  {
    name: "local-reads",
    summary: "every node serves reads from its local state",
    origin: "chelseatroy #26: stale reads",
    hooks: () => ({
      serveLocally: (request, replica) => {
        if (request.type !== "GetRequest") return undefined;
        const value = replica.store.get(request.key);
        const age = { appliedIndex: replica.store.lastApplied, isAgeKnown: true, ageMs: 0 };
        return {
          type: "GetResponse",
          ...NO_METADATA,
          found: value !== undefined,
          value: value ?? new Uint8Array(),
          ...age,
        };
      },
    }),
  },
  {
    name: "retry-applies-again",
    summary: "a retried write takes effect again",
    origin: "jetcd; Raft section 8",
    hooks: () => ({ createStore: () => new Store(new NoSessions()) }),
    settings: { network: RETRIES },
  },
  {
    name: "retry-applies-on-one-node",
    summary: "one node applies a retried write again, the others do not",
    origin: "drafty #9: the leader applied it, its followers did not",
    hooks: (node) => node === 1 ? { createStore: () => new Store(new NoSessions()) } : {},
    settings: { network: RETRIES },
  },
  {
    name: "retry-overtaken",
    summary: "a node applies a client's write although the one before it has yet to be retried",
    origin: "drafty 0.2.0; Kafka's producer with retries and several requests in flight, before idempotence",
    hooks: () => ({ createStore: () => new Store(new UnorderedSessions()) }),
    settings: { pipeliningClients: 2, faults: { kill: 20, partition: 20 } },
  },
  {
    name: "sessions-lost-with-snapshot",
    summary: "a node restored from a snapshot loses its client sessions",
    origin: "sessions kept outside the replicated state",
    hooks: () => ({ createStore: () => new SessionsLostWithSnapshot() }),
    settings: { network: RETRIES, faults: { kill: 20 }, snapshotAfterBytes: 500 },
  },
  {
    name: "snapshot-not-isolated",
    summary: "a snapshot contains writes after its last included index",
    origin: "a snapshot without copy-on-write",
    hooks: () => ({ createStore: () => new LiveSnapshots() }),
    settings: { ...BUSY_CLIENTS, faults: { kill: 20 }, snapshotAfterBytes: 500 },
  },
  {
    name: "lost-write-acknowledged",
    summary: "a retry is acknowledged because the write was once in this node's log",
    origin: "drafty #10: the id of a removed entry stayed in the cache",
    hooks: () => {
      const seen = new Map<string, number>();
      return {
        serveLocally: (request, replica) => {
          if (request.type !== "PutRequest" || replica.view().role !== "leader") return undefined;
          const write = `${request.clientId}/${request.sequence}`;
          const index = seen.get(write);
          if (index === undefined) seen.set(write, replica.view().lastLogIndex + 1);
          return index === undefined ? undefined : { type: "PutResponse", index };
        },
      };
    },
    settings: { network: RETRIES, faults: { partition: 20, kill: 20 } },
  },
  {
    name: "odd-command-crashes",
    summary: "deleting a missing key crashes the node",
    origin: "chelseatroy #25, drafty #11",
    hooks: () => ({ createStore: () => new BrittleStore() }),
  },
];
