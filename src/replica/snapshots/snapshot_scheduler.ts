/**
 * Starts local snapshots when they are due or requested, and reports their outcome.
 *
 * @module
 */
import type { ClientResponse } from "../../../packraft/mod.ts";
import type { NodeId } from "../../raft/mod.ts";
import { type DiskTask, SnapshotDamage, type SnapshotInfo, StorageBlockedError } from "../../storage/mod.ts";
import type { ReplicaEvent } from "../events.ts";
import { nothingToSnapshot, snapshotFailed } from "../requests/responses.ts";
import { SnapshotBuilder, type SnapshotBuilderOptions } from "./snapshot_builder.ts";

export interface SnapshotSchedulerOptions<Requester> extends SnapshotBuilderOptions {
  readonly node: NodeId;
  /** Called once a snapshot is durable. */
  readonly onTaken: (index: number) => void;
  /** The term of an applied entry. */
  readonly termAt: (index: number) => number | undefined;
  readonly emit: (event: ReplicaEvent) => void;
  readonly respond: (requester: Requester, responses: [ClientResponse]) => void;
}

export class SnapshotScheduler<Requester> {
  readonly #options: SnapshotSchedulerOptions<Requester>;
  readonly #builder: SnapshotBuilder;
  /** Clients waiting for the snapshot in progress. */
  #requesters: Requester[] = [];
  /** Whether they wait for a check that the existing snapshot, which is up to date, is still on disk. */
  #isChecking = false;
  /** Why the last attempt failed; cleared when new damage is found. */
  #failure: string | undefined;

  constructor(options: SnapshotSchedulerOptions<Requester>) {
    this.#options = options;
    this.#builder = new SnapshotBuilder(options, {
      onTaken: (info) => this.#onTaken(info),
      onFailed: (reason) => this.#fail(reason),
    });
  }

  get hasWork(): boolean {
    return this.#builder.hasWork;
  }

  get isDamaged(): boolean {
    return this.#builder.isDamaged;
  }

  /**
   * Whether the snapshot is damaged and could not be replaced. Followers that need one then need another
   * leader.
   */
  get isStuck(): boolean {
    return this.isDamaged && this.#failure !== undefined;
  }

  /** For status reports, since peers only see a transfer that never finishes. */
  get warnings(): string[] {
    return this.isStuck ? [`failed to replace a damaged snapshot: ${this.#failure}`] : [];
  }

  /** Schedules a replacement for a damaged snapshot file from the intact state, even at the same index. */
  replace(damaged: SnapshotInfo, reason: string): void {
    this.#options.emit({ kind: "snapshotUnreadable", reason });
    if (!this.isDamaged) this.#failure = undefined;
    this.#builder.damaged = damaged;
  }

  /** Handles a client's request for an immediate snapshot. */
  request(requester: Requester): void {
    const { storage: { snapshot }, store: { lastApplied }, respond } = this.#options;
    if (lastApplied === 0) return respond(requester, [nothingToSnapshot()]);
    this.#requesters.push(requester);
    if (this.#builder.isInProgress || this.#isChecking) return;
    if (snapshot?.index !== lastApplied || this.isDamaged) return this.#start();
    this.#isChecking = true;
    this.#options.disk.exclusive(this.#detectRemoval(), (problem) => {
      this.#isChecking = false;
      if (problem !== undefined) this.replace(snapshot, problem);
      else if (this.#options.store.lastApplied === lastApplied) this.respondToAll(this.#toResponse(snapshot));
    });
  }

  /** Schedules a snapshot that covers `index`, which must be applied. */
  requireUpTo(index: number): void {
    this.#builder.requiredUpTo = Math.max(this.#builder.requiredUpTo, index);
  }

  /** Call instead of `maybeStart` while snapshots are postponed. */
  recordSize(): void {
    this.#builder.recordSize();
  }

  maybeStart(): void {
    this.recordSize();
    this.#builder.scheduleIfPaused();
    const { storage: { snapshot }, store: { lastApplied } } = this.#options;
    // The state changed during the check, or a restore aborted the requested snapshot.
    const isRequested = this.#requesters.length > 0 && !this.#builder.isInProgress;
    if (!isRequested && !this.#builder.isDue()) return;
    if (lastApplied > (snapshot?.index ?? 0) || this.isDamaged) this.#start();
  }

  /** Encodes one slice and starts writing it. */
  slice(hasTime: () => boolean): void {
    this.#builder.slice(hasTime);
  }

  #onTaken(info: SnapshotInfo): void {
    const { index, totalBytes } = info;
    this.#options.onTaken(index);
    this.#options.emit({ kind: "snapshotTaken", index, totalBytes });
    this.respondToAll(this.#toResponse(info));
  }

  respondToAll(response: ClientResponse): void {
    const requesters = this.#requesters;
    this.#requesters = [];
    for (const requester of requesters) this.#options.respond(requester, [response]);
  }

  abort(): void {
    this.#builder.abort();
  }

  /**
   * Restores the state from a peer's snapshot. Aborts the local snapshot first: a state machine may buffer
   * writes during a snapshot, and would later merge them into the restored state.
   */
  restore(pages: Iterable<Uint8Array>): void {
    this.#builder.abort();
    this.#options.store.restore(pages);
  }

  /** Call once a peer's snapshot has replaced the log. It also satisfies the waiting clients. */
  onInstalled(): void {
    this.#builder.resetBaseline();
    const { snapshot } = this.#options.storage;
    if (snapshot?.index === this.#options.store.lastApplied) this.respondToAll(this.#toResponse(snapshot));
  }

  *#detectRemoval(): DiskTask<string | undefined> {
    try {
      const reader = yield* this.#options.storage.openSnapshot();
      if (reader !== undefined) yield* reader.close();
    } catch (error) {
      if (error instanceof SnapshotDamage) return error.message;
      if (!(error instanceof StorageBlockedError)) throw error;
    }
  }

  #start(): void {
    if (this.#options.store.slicer.isPaused) return; // `maybeStart` tries again after every flush
    const index = this.#options.store.lastApplied;
    const term = this.#options.termAt(index);
    if (term === undefined) throw new Error(`applied entry ${index} is not in the log`);
    this.#builder.start({ index, term });
  }

  #fail(reason: string): void {
    this.#failure = reason;
    this.#options.emit({ kind: "snapshotFailed", reason });
    this.respondToAll(snapshotFailed(reason));
  }

  #toResponse({ index, totalBytes }: SnapshotInfo): ClientResponse {
    return { type: "SnapshotResponse", node: this.#options.node, index, totalBytes };
  }
}
