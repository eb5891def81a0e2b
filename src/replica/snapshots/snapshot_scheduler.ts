/**
 * Starts local snapshots when they are due or requested, and reports their outcome.
 *
 * @module
 */
import type { ClientResponse } from "../../../packraft/mod.ts";
import type { ReplicatedState } from "../../state_machine/mod.ts";
import type { LogPosition, NodeId } from "../../raft/mod.ts";
import {
  type DurableStorage,
  SnapshotDamage,
  type SnapshotInfo,
  StorageBlockedError,
} from "../../storage/mod.ts";
import type { ReplicaEvent } from "../events.ts";
import { nothingToSnapshot, snapshotFailed } from "../requests/responses.ts";
import { SnapshotBuilder } from "./snapshot_builder.ts";

export interface SnapshotSchedulerOptions<Requester> {
  readonly node: NodeId;
  readonly storage: DurableStorage;
  readonly store: ReplicatedState;
  /** The minimum log growth that triggers a snapshot. */
  readonly afterBytes: number;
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
  /** Why the last attempt failed; cleared when new damage is found. */
  #failure: string | undefined;

  constructor(options: SnapshotSchedulerOptions<Requester>) {
    this.#options = options;
    this.#builder = new SnapshotBuilder(options.storage, options.store, options.afterBytes);
  }

  get isInProgress(): boolean {
    return this.#builder.isInProgress;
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
  request(requester: Requester, nowMs: number): void {
    const { storage: { snapshot }, store: { lastApplied }, respond } = this.#options;
    if (lastApplied === 0) return respond(requester, [nothingToSnapshot()]);
    if (snapshot?.index === lastApplied && !this.isDamaged && !this.#detectRemoval(snapshot)) {
      return respond(requester, [this.#toResponse(snapshot)]);
    }
    this.#requesters.push(requester);
    if (!this.#builder.isInProgress) this.#start(nowMs);
  }

  /** Schedules a snapshot that covers `index`, which must be applied. */
  requireUpTo(index: number): void {
    this.#builder.requiredUpTo = Math.max(this.#builder.requiredUpTo, index);
  }

  /** Call instead of `maybeStart` while snapshots are postponed. */
  recordSize(): void {
    this.#builder.recordSize();
  }

  maybeStart(nowMs: number): void {
    this.recordSize();
    const { storage: { snapshot }, store: { lastApplied } } = this.#options;
    // Happens when a restore aborted the requested snapshot and then failed.
    const isRequested = this.#requesters.length > 0 && !this.#builder.isInProgress;
    if (!isRequested && !this.#builder.isDue(nowMs)) return;
    if (lastApplied > (snapshot?.index ?? 0) || this.isDamaged) this.#start(nowMs);
  }

  /** Writes one slice. Returns the snapshot's position once it is durable. */
  slice(nowMs: number, retainAfter: number, isIterationLong: () => boolean): LogPosition | undefined {
    const result = this.#builder.slice(nowMs, retainAfter, isIterationLong);
    switch (result.kind) {
      case "more":
        return undefined;
      case "failed":
        this.#fail(result.reason);
        return undefined;
      case "taken": {
        const { index, totalBytes } = result.info;
        this.#options.emit({ kind: "snapshotTaken", index, totalBytes });
        this.respondToAll(this.#toResponse(result.info));
        return result.info;
      }
    }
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

  /** An installed snapshot supersedes the local one in progress, so it also satisfies the waiting clients. */
  onInstalled(): void {
    this.#builder.onInstalled();
    const { snapshot } = this.#options.storage;
    if (snapshot !== undefined) this.respondToAll(this.#toResponse(snapshot));
  }

  #detectRemoval(snapshot: SnapshotInfo): boolean {
    try {
      this.#options.storage.openSnapshot()?.close();
    } catch (error) {
      if (error instanceof SnapshotDamage) this.replace(snapshot, error.message);
      else if (!(error instanceof StorageBlockedError)) throw error;
    }
    return this.isDamaged;
  }

  #start(nowMs: number): void {
    const index = this.#options.store.lastApplied;
    const term = this.#options.termAt(index);
    if (term === undefined) throw new Error(`applied entry ${index} is not in the log`);
    const reason = this.#builder.start({ index, term }, nowMs);
    if (reason !== undefined) this.#fail(reason);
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
