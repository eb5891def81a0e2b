/**
 * Bugs in databases with history. They affect all nodes equally, so only the etcd workload's model detects them.
 *
 * @module
 */
import {
  ByteReader,
  ETCD_DATABASE,
  type ProposeRequest,
  STORE_COMMANDS,
  type Transaction,
  WATCH_EVENTS,
} from "../../packraft/mod.ts";
import { History } from "../../src/kv/history/history.ts";
import type { KeyValueMachine, WatchSubscription } from "../../src/kv/mod.ts";
import { SET } from "../../src/kv/watch/change_log.ts";
import type { Mutant } from "../mutant.ts";
import { changed, storeWith } from "./store.ts";

const settings = { etcdClients: 3, thinkMs: 300, safetyMs: 10_000 };

function inject(tamper: (machine: KeyValueMachine) => void): Pick<Mutant, "hooks" | "settings"> {
  return {
    hooks: () => ({ createStore: storeWith(tamper) }),
    settings,
  };
}

function alterForwarded(alter: (request: ProposeRequest) => ProposeRequest): Mutant["hooks"] {
  return () => ({
    dispatcher({ writeRouter }) {
      const receive = writeRouter.receive.bind(writeRouter);
      writeRouter.receive = (from, message) =>
        receive(from, message.type === "ProposeRequest" ? alter(message) : message);
    },
  });
}

/**
 * Returns a mutant's settings and hooks for altering a watch's streamed events: those that it reads from the
 * history a second time instead of buffering them. `tamper` is applied to each slice of such events.
 */
function injectIntoStreamed(tamper: <Event>(events: readonly Event[]) => Event[]): ReturnType<typeof inject> {
  return {
    settings,
    hooks: () => ({
      watchSession(session) {
        const takeMessage = session.take.bind(session);
        session.take = () => {
          const message = takeMessage();
          for (const read of typeof message === "object" && message.streamed || []) {
            const take = read.take.bind(read);
            read.take = (events = take()) => events && tamper(events);
          }
          return message;
        };
      },
    }),
  };
}

/** Offsets the revision counter after a deletion has advanced it. */
function miscountDeletions(machine: KeyValueMachine, offset: number): void {
  const apply = machine.apply.bind(machine);
  const { beforeWrite } = History.prototype;
  // A machine's histories are private, so the class is patched for the duration of each command.
  machine.apply = (command, context) => {
    History.prototype.beforeWrite = function (kind, ...rest) {
      const { revision } = this;
      const revisions = beforeWrite.call(this, kind, ...rest);
      if (kind !== SET && this.revision > revision) this.revision += offset;
      return revisions;
    };
    try {
      return apply(command, context);
    } finally {
      History.prototype.beforeWrite = beforeWrite;
    }
  };
}

export const HISTORY_MUTANTS: readonly Mutant[] = [
  {
    name: "revision-skipped",
    summary: "a deletion advances the revision by two",
    origin: "a counter that is incremented in two places",
    ...inject((machine) => miscountDeletions(machine, 1)),
  },
  {
    name: "revision-repeated",
    summary: "the write after a deletion reuses its revision",
    origin: "a counter that is derived from the remaining keys",
    ...inject((machine) => miscountDeletions(machine, -1)),
  },
  {
    name: "history-event-lost",
    summary: "a watch delivers only the last event of each revision",
    origin: "events that are deduplicated by revision",
    ...inject((machine) => {
      const subscribe = machine.subscribe.bind(machine);
      machine.subscribe = (query, listener) => {
        const subscription = subscribe(query, listener);
        if ((subscription as WatchSubscription).cursor.source.logName !== "history") return subscription;
        const next = subscription.next.bind(subscription);
        subscription.next = () => {
          const record = next();
          const event = record?.length ? WATCH_EVENTS.read(new ByteReader(record)) : undefined;
          return event?.more && !event.previous ? subscription.next() : record;
        };
        return subscription;
      };
    }),
  },
  {
    name: "reads-compacted-revision",
    summary: "a read below the compaction point succeeds until its changes are trimmed",
    origin: "confusing logical and physical compaction",
    ...inject((machine) => {
      const apply = machine.apply.bind(machine);
      // After each command, because enabling history and restoring a snapshot both create the object.
      machine.apply = (command, context) => {
        const result = apply(command, context);
        const history = machine.histories.get(ETCD_DATABASE);
        if (history === undefined) return result;
        history.checkRevision = (revision) => {
          const problem = History.prototype.checkRevision.call(history, revision);
          return problem === "compacted" && revision >= history.trimmed.revision ? undefined : problem;
        };
        return result;
      };
    }),
  },
  {
    name: "txn-partly-applied",
    summary: "a transaction with several puts succeeds without applying the last one",
    origin: "a write buffer that is not flushed",
    ...inject((machine) => {
      const { number, schema } = STORE_COMMANDS.transaction;
      const apply = machine.apply.bind(machine);
      const truncate = (txn: Transaction) => {
        const last = txn.operations.filter(({ kind }) => kind === "put").slice(1).at(-1);
        return { ...txn, operations: txn.operations.filter((operation) => operation !== last) };
      };
      machine.apply = (command, context) => apply(changed(command, number, schema, truncate), context);
    }),
  },
  {
    name: "progress-overtakes-event",
    summary: "a progress response is sent before an event that it covers",
    origin: "separate queues for events and for other responses",
    settings,
    hooks: () => ({
      watchSession(session) {
        const take = session.take.bind(session);
        const taken: Exclude<ReturnType<typeof take>, string | undefined>[] = [];
        session.take = () => {
          for (let message = take(); message !== undefined; message = take()) {
            if (message !== "paused") taken[message.watchId < 0n ? "unshift" : "push"](message);
          }
          return taken.shift();
        };
      },
    }),
  },
  {
    name: "pause-loses-event",
    summary: "a watch that runs out of memory discards its unsent events and continues after them",
    origin: "a cursor that advances before its events are sent",
    ...injectIntoStreamed((events) => events.slice(1)),
  },
  {
    name: "resume-repeats-events",
    summary: "a watch that resumes repeats the start of a revision",
    origin: "a partial response that is kept when its events are read again",
    ...injectIntoStreamed((events) => [...events.slice(0, 1), ...events]),
  },
  {
    name: "service-skips-barrier",
    summary: "the service reads the local store without a ReadIndex",
    origin: "a direct path to the store",
    settings,
    hooks: () => ({
      dispatcher(node) {
        node.readIndex = (onDone) => {
          onDone(undefined);
          return () => false;
        };
      },
    }),
  },
  {
    name: "service-renumbers-write",
    summary:
      "a leader gives a forwarded write a sequence number of its own, so that a retry applies it twice",
    origin: "separate sessions for local and forwarded writes",
    settings: { ...settings, clients: 0, storeClients: 0, nodes: 3, thinkMs: 100, faults: { partition: 30 } },
    hooks: alterForwarded((request) => ({ ...request, sequence: request.sequence + request.id })),
  },
  {
    name: "forwarded-write-loses-identity",
    summary: "a leader logs a forwarded write as its own, so that the lease it grants has no owner",
    origin: "a proxy that calls with its own credentials",
    scenario: "forwarded-write",
    hooks: alterForwarded((request) => ({ ...request, principal: "" })),
  },
];
