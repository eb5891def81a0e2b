/**
 * Checks the etcd workload against the model. The log gives the order of the writes. A read must match a state
 * between the newest one that any client had observed when it started and the newest one when it ended.
 *
 * @module
 */
import { ATOMIC_RESULT, ByteReader, type Entry, ETCD_DATABASE, HISTORY_REPORT } from "../../packraft/mod.ts";
import type { ClientError } from "../../src/client/mod.ts";
import { encodeQuery, type RevisionEvent, type WatchRequest } from "../../src/calls/mod.ts";
import type { Store } from "../../src/kv/mod.ts";
import { LoggedCommand, type WriteResult } from "../../src/state_machine/mod.ts";
import { Violation } from "../checkers/violation.ts";
import type { Call } from "./calls.ts";
import { HistoryModel } from "./model.ts";

/** How long after a transaction compaction must spare the history that the transaction's response needs. */
const HOLD_MS = 10_000;
/**
 * The longest that automatic compaction may be overdue. It allows for a transaction's hold on the history
 * (`HOLD_MS`), and for deadlines that are rounded to seconds.
 */
const MAX_COMPACTION_DELAY_MS = HOLD_MS + 2_000;

export interface RevisionBatch {
  /** Every event up to this revision has been delivered. */
  readonly revision: number;
  /** Whole revisions, oldest first. Empty in a progress notification. */
  readonly events: readonly RevisionEvent[];
  /** Set in the last batch of a watch whose history was compacted: the oldest revision that a watch can start from. */
  readonly compactRevision?: number;
}

export interface Invocation {
  readonly client: number;
  readonly call: Call;
  /** The newest state that any client had observed when the call started. */
  readonly observed: HistoryModel;
  /**
   * The log index of the last write that the serving node had acknowledged when the call started. Even a
   * serializable read must see that write.
   */
  readonly acknowledgedIndex: number;
  applied?: { readonly index: number; readonly expected: unknown };
  /** Whether the client reported that the call had no effect. */
  isAborted?: boolean;
}

export class EtcdChecker {
  readonly model = new HistoryModel();
  /** The kinds of outcome so far, so that tests can show what the workload reaches. */
  readonly coverage = new Set<string>();
  /** Runs without this workload skip the checks. Must be set before the first entry is applied. */
  isEnabled = false;
  /**
   * The model's state after each entry, by log index. `dueRevision` is the revision up to which automatic
   * compaction was then allowed.
   */
  readonly #states = [{ view: this.model.view(), dueRevision: 0 }];
  /**
   * The last write of each session, by session id in hex. A session ends when a call fails, so no earlier
   * write of a live session can be in flight.
   */
  readonly #writes = new Map<string, Invocation>();
  #observedIndex = 0;
  #previous = { term: 0, timeMs: 0 };

  /** Called whenever a node has applied an entry to `store`. */
  onApplied(entry: Entry, result: WriteResult | undefined, store: Store): void {
    const { model } = this;
    const { index } = entry;
    if (!this.isEnabled || index <= model.now.index) return;
    const [status] = store.machine.query(encodeQuery("historyStatus", { database: ETCD_DATABASE }));
    const { revision, compactedRevision } = HISTORY_REPORT.read(new ByteReader(status as Uint8Array));
    const { timeMs, elapsedMs } = store.time;
    if (entry.term !== this.#previous.term && model.leases.length > 0) {
      const wallMs = this.#previous.timeMs === 0 ? 0 : timeMs - this.#previous.timeMs;
      model.startTerm(elapsedMs, Math.max(0, wallMs - (elapsedMs - model.now.elapsedMs)));
      this.coverage.add("election with leases");
    }
    this.#previous = { term: entry.term, timeMs };
    const version = store.versionAt(index);
    if (version > model.now.version + 1) model.skipRevisions(version - model.now.version - 1);
    model.advanceTime(index, elapsedMs, version);
    const compactableBefore = model.compactableRevision;
    const isExecuted = result?.kind === "done" && result.index === version;
    const write = isExecuted && this.#writes.get(new LoggedCommand(entry).clientId.toHex());
    if (write) {
      if (write.applied) {
        fail(`${describe(write)} was applied at entry ${write.applied.index} and entry ${index}`);
      }
      // A rejected command compacts nothing, so any compaction in its entry preceded it.
      const isRejected = ATOMIC_RESULT.read(new ByteReader(result.result)).status !== "done";
      if (isRejected) this.#followCompaction(compactedRevision, compactableBefore);
      write.applied = { index, expected: write.call.evaluate(model) };
      checkAborted(write);
    }
    if (revision !== model.revision) {
      fail(`the revision after entry ${index} is ${revision}; expected ${model.revision}`);
    }
    const { compactableRevision, heldRevision } = model;
    this.#followCompaction(compactedRevision, Math.max(compactableBefore, compactableRevision));
    // Revision 1 is the empty database, so nothing can be compacted while a transaction holds it.
    const dueRevision = heldRevision === 1 ? 0 : Math.min(compactableRevision, heldRevision);
    this.#states[index] = { view: model.view(), dueRevision };
  }

  /**
   * Checks the store's compacted revision, `actual`, and copies it into the model. The store chooses when to
   * compact automatically, but must neither pass `compactable` nor be more than `MAX_COMPACTION_DELAY_MS`
   * late.
   */
  #followCompaction(actual: number, compactable: number): void {
    const { compactedRevision, now } = this.model;
    const start = this.#states.findLastIndex(({ view }) =>
      view.now.elapsedMs < now.elapsedMs - MAX_COMPACTION_DELAY_MS
    );
    const overdue = Math.min(...this.#states.slice(Math.max(0, start)).map(({ dueRevision }) => dueRevision));
    const min = Math.max(compactedRevision, overdue);
    const max = Math.max(compactedRevision, compactable);
    if (actual < min || actual > max) {
      fail(`the compacted revision after entry ${now.index} is ${actual}; expected ${min} to ${max}`);
    }
    if (actual > compactedRevision) this.coverage.add("automatic compaction");
    this.model.compactedRevision = actual;
  }

  invoke(client: number, session: Uint8Array, call: Call, acknowledgedIndex = 0): Invocation {
    const observed = this.#states[this.#observedIndex]?.view as HistoryModel;
    const invocation = { client, call, observed, acknowledgedIndex };
    if (call.kind === "write") this.#writes.set(session.toHex(), invocation);
    return invocation;
  }

  onResponse(invocation: Invocation, response: unknown): void {
    const { call, observed, applied } = invocation;
    const actual = format(response);
    const matches = ({ view }: { view: HistoryModel }) => format(call.evaluate(view)) === actual;
    this.coverage.add(`${call.name} ${typeof response === "string" ? response : "ok"}`);
    if (call.kind === "staleRead" && this.#states.slice(invocation.acknowledgedIndex).findLast(matches)) {
      return;
    }
    const index = call.kind === "write"
      ? (format(applied?.expected) === actual ? applied?.index : undefined)
      : this.#states.slice(observed.now.index).find(matches)?.view.now.index;
    if (index !== undefined) return void (this.#observedIndex = Math.max(this.#observedIndex, index));
    // Reads place no hold, so compaction can overtake every attempt.
    if (
      call.kind !== "write" && response === "compacted" && this.model.compactedRevision > observed.revision
    ) return;
    const expected = call.kind !== "write"
      ? `${format(call.evaluate(observed))} as of entry ${observed.now.index}, or a later state`
      : applied && `${format(applied.expected)} as of entry ${applied.index}`;
    fail(`${describe(invocation)}\nreturned ${actual}\nexpected ${expected ?? "it to be in the log"}`);
  }

  onError(invocation: Invocation, error: ClientError): void {
    this.coverage.add(error.code);
    invocation.isAborted = !error.mayHaveTakenEffect;
    checkAborted(invocation);
    const isHeld = this.model.now.elapsedMs < invocation.observed.now.elapsedMs + HOLD_MS;
    const cause = error.reason === "responseLost" ? error.cause as ClientError : undefined;
    if (isHeld && (cause?.code === "compacted" || cause?.reason === "compacted")) {
      fail(`${describe(invocation)} lost its response to a compaction within ${HOLD_MS} ms`);
    }
  }

  /** The revision after the log entry with this version. */
  revisionAt(version: number): number {
    return this.#states.findLast(({ view }) => view.now.version === version)?.view.revision ??
      fail(`a watch reached version ${version}, which no node has applied`);
  }

  /**
   * Returns a function that checks each batch of a watch.
   *
   * @param hasLeases false for the library's watch, whose changes have no such field
   */
  watch(
    client: number,
    request: WatchRequest,
    createdRevision: number,
    hasLeases = true,
  ): (batch: RevisionBatch) => void {
    let after = (request.startRevision || createdRevision + 1) - 1;
    let minProgress = createdRevision;
    return (batch) => {
      const { model } = this;
      const { revision, events, compactRevision } = batch;
      const expect = (isMet: boolean, expected: string) => {
        if (isMet) return;
        const watch = `client ${client}'s watch ${format(request)}, which had reached revision ${after},`;
        throw new Violation(
          "watch-completeness",
          `${watch}\nreceived ${format(batch)}\nexpected ${expected}`,
        );
      };
      this.coverage.add(`watch ${compactRevision ? "compacted" : events[0]?.kind ?? "progress"}`);
      if (compactRevision !== undefined) {
        const isJustified = after + 1 < compactRevision &&
          compactRevision <= model.findUnwatchable(after) + 1;
        return expect(isJustified, `history to be retained after revision ${model.compactedRevision}`);
      }
      const min = events.length === 0 ? minProgress : after + 1;
      expect(min <= revision && revision <= model.revision, `a revision from ${min} to ${model.revision}`);
      // As in etcd, a previous value may be missing once its revision is compacted.
      const expected = model.events(request, after, revision).map((event, at) =>
        event.kv.modRevision <= model.compactedRevision && !events[at]?.prevKv
          ? { ...event, prevKv: undefined }
          : event
      ).map((event) => hasLeases ? event : { ...event, kv: { ...event.kv, lease: 0n, leased: false } });
      expect(format(events) === format(expected), `the events ${format(expected)}`);
      after = Math.max(after, revision);
      minProgress = Math.max(minProgress, revision);
    };
  }
}

function checkAborted(invocation: Invocation): void {
  const { isAborted, applied } = invocation;
  if (!isAborted || applied === undefined || typeof applied.expected === "string") return;
  fail(`${describe(invocation)} was reported as not applied, but took effect at entry ${applied.index}`);
}

function fail(detail: string): never {
  throw new Violation("strict-serializability", detail);
}

export function describe({ client, call }: Invocation): string {
  return `client ${client}'s ${call.name} ${format(call.request)}`;
}

/** Canonical text, for comparisons and reports. */
export function format(value: unknown): string {
  if (value instanceof Uint8Array) return JSON.stringify(String.fromCharCode(...value));
  if (Array.isArray(value)) return `[${value.map(format).join(", ")}]`;
  if (typeof value !== "object" || value === null) return String(value);
  return `{${Object.entries(value).map(([name, field]) => `${name}: ${format(field)}`).sort().join(", ")}}`;
}
