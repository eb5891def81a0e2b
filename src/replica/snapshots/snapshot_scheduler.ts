/**
 * When a replica takes a snapshot of its own, and who is told: because one is due, or because a client asked.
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
import { nothingYet, snapshotFailed } from "../requests/responses.ts";
import { SnapshotTaking } from "./snapshot_builder.ts";

export interface SnapshotWorkOptions<Asker> {
  readonly node: NodeId;
  readonly storage: DurableStorage;
  readonly store: ReplicatedState;
  /** The least growth of the log after which a snapshot is taken, in bytes. */
  readonly afterBytes: number;
  /** The term of the entry at an index that is applied. */
  readonly termAt: (index: number) => number | undefined;
  readonly tell: (event: ReplicaEvent) => void;
  readonly respond: (asker: Asker, responses: [ClientResponse]) => void;
}

export class SnapshotWork<Asker> {
  readonly #options: SnapshotWorkOptions<Asker>;
  readonly #taking: SnapshotTaking;
  /** The askers of the snapshot that is under way. */
  #askers: Asker[] = [];
  /** Why the last attempt failed; forgotten when new damage is found. */
  #failure: string | undefined;

  constructor(options: SnapshotWorkOptions<Asker>) {
    this.#options = options;
    this.#taking = new SnapshotTaking(options.storage, options.store, options.afterBytes);
  }

  get isUnderWay(): boolean {
    return this.#taking.isUnderWay;
  }

  get isDamaged(): boolean {
    return this.#taking.isDamaged;
  }

  /** Whether its snapshot is damaged and it cannot take another. Followers that need one then need another leader. */
  get isStuck(): boolean {
    return this.isDamaged && this.#failure !== undefined;
  }

  /** What people should know. Others see only a transfer that does not end. */
  get warnings(): string[] {
    return this.isStuck ? [`its snapshot is damaged, and it could not take another: ${this.#failure}`] : [];
  }

  /** The file of a snapshot is damaged. The state is not, so another is taken, even of the same entries. */
  replace(damaged: SnapshotInfo, reason: string): void {
    this.#options.tell({ kind: "snapshotUnreadable", reason });
    if (!this.isDamaged) this.#failure = undefined;
    this.#taking.damaged = damaged;
  }

  /** A client wants one now. */
  request(asker: Asker, nowMs: number): void {
    const { storage: { snapshot }, store: { lastApplied }, respond } = this.#options;
    if (lastApplied === 0) return respond(asker, [nothingYet()]);
    if (snapshot?.index === lastApplied && !this.isDamaged && !this.#findsRemoved(snapshot)) {
      return respond(asker, [this.#responseOf(snapshot)]);
    }
    this.#askers.push(asker);
    if (!this.#taking.isUnderWay) this.#begin(nowMs);
  }

  /** Makes sure that a snapshot soon stands for the entries up to `index`. They are already applied. */
  need(index: number): void {
    this.#taking.neededUpTo = Math.max(this.#taking.neededUpTo, index);
  }

  maybeBegin(nowMs: number): void {
    const { storage: { snapshot }, store: { lastApplied } } = this.#options;
    // Askers without one under way: a restore has ended theirs, and then failed.
    const isOwed = this.#askers.length > 0 && !this.#taking.isUnderWay;
    if (!isOwed && !this.#taking.isDue(nowMs)) return;
    if (lastApplied > (snapshot?.index ?? 0) || this.isDamaged) this.#begin(nowMs);
  }

  /** Does a slice of the work. Returns the snapshot if it is durable now. */
  slice(nowMs: number, wantedAfter: number, isTurnLong: () => boolean): LogPosition | undefined {
    const result = this.#taking.slice(nowMs, wantedAfter, isTurnLong);
    switch (result.kind) {
      case "more":
        return undefined;
      case "failed":
        this.#fail(result.reason);
        return undefined;
      case "taken": {
        const { index, totalBytes } = result.info;
        this.#options.tell({ kind: "snapshotTaken", index, totalBytes });
        this.respondToAll(this.#responseOf(result.info));
        return result.info;
      }
    }
  }

  /** Whoever waits for a snapshot is told `response`. */
  respondToAll(response: ClientResponse): void {
    const askers = this.#askers;
    this.#askers = [];
    for (const asker of askers) this.#options.respond(asker, [response]);
  }

  /** Gives up the one that is under way. */
  abort(): void {
    this.#taking.abort();
  }

  /**
   * Restores the state from another node's snapshot. The node's own capture ends first: a machine may put writes aside
   * during a capture, and would add them to the restored state when it ends.
   */
  restore(pages: Iterable<Uint8Array>): void {
    this.#taking.abort();
    this.#options.store.restore(pages);
  }

  /**
   * A snapshot from another node has been installed, and is newer than the one that was being taken. Clients that asked
   * for a snapshot get this one.
   */
  noteInstalled(): void {
    this.#taking.noteInstalled();
    const { snapshot } = this.#options.storage;
    if (snapshot !== undefined) this.respondToAll(this.#responseOf(snapshot));
  }

  #findsRemoved(snapshot: SnapshotInfo): boolean {
    try {
      this.#options.storage.openSnapshot()?.close();
    } catch (error) {
      if (error instanceof SnapshotDamage) this.replace(snapshot, error.message);
      else if (!(error instanceof StorageBlockedError)) throw error;
    }
    return this.isDamaged;
  }

  #begin(nowMs: number): void {
    const index = this.#options.store.lastApplied;
    const term = this.#options.termAt(index);
    if (term === undefined) throw new Error(`entry ${index} is applied and not in the log`);
    const reason = this.#taking.begin({ index, term }, nowMs);
    if (reason !== undefined) this.#fail(reason);
  }

  #fail(reason: string): void {
    this.#failure = reason;
    this.#options.tell({ kind: "snapshotFailed", reason });
    this.respondToAll(snapshotFailed(reason));
  }

  #responseOf({ index, totalBytes }: SnapshotInfo): ClientResponse {
    return { type: "SnapshotResponse", node: this.#options.node, index, totalBytes };
  }
}
