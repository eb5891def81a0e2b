/**
 * Shuts a node down on request, after its removal from the cluster, or on a fatal error. Only the first cause
 * takes effect.
 *
 * @module
 */
import type { ReplicaEvent } from "../../replica/mod.ts";
import { FileSystemError, StorageIoError } from "../../storage/mod.ts";
import { RemovedError } from "../errors.ts";
import { toNodeExit } from "./fatal_errors.ts";
import type { NodeExit, NodeOptions } from "../node_options.ts";
import type { NodeDependencies } from "../dependencies.ts";

/** How long a stopping leader waits for its leadership transfer, which normally takes a few milliseconds. */
const TRANSFER_TIMEOUT_MS = 1_000;
/** A removed node keeps running this long so that it can notify its peers of the removal. */
const REMOVAL_DELAY_MS = 200;
/** How long to wait for responses to drain. */
const STOP_GRACE_MS = 500;
/** A stopping node that has waited this long for its disk logs a warning. */
const DISK_NOTICE_MS = 2_000;

/**
 * The steps that shut a node down. After a fatal error, `transferLeadership` and `stopReplica` are skipped.
 */
export interface ShutdownSteps {
  /** Calls `onDone` when the transfer has succeeded or failed. */
  transferLeadership(onDone: () => void): void;
  /** Responds to all pending requests. */
  stopReplica(): void;
  /** Aborts queued writes and snapshots. Not needed after `stopReplica`. */
  abortReplica(): void;
  /** Waits for the disk tasks in progress. */
  drainDisk(onIdle: (error: unknown) => void): void;
  /** Closes all connections, allowing responses `graceMs` to drain. */
  disconnect(graceMs: number, onClosed: () => void): void;
  /** Seals the log, unless it has failed, and takes the last checkpoint. */
  stopBookkeeping(onDone: (error: unknown) => void): void;
  closeDirectory(): void;
}

export class Shutdown {
  readonly #options: Pick<NodeOptions, "node" | "dataDirectory">;
  readonly #deps: Pick<NodeDependencies, "platform" | "onExit" | "onFailure" | "log" | "stopTimeoutMs">;
  readonly #steps: ShutdownSteps;
  /** Set during the delay between this node's removal, by the entry at `index`, and its exit. */
  #pendingRemoval: { readonly index: number; readonly cancel: () => void } | undefined;
  #isStopping = false;
  #isStopped = false;

  constructor(options: NodeOptions, deps: NodeDependencies, steps: ShutdownSteps) {
    this.#options = options;
    this.#deps = deps;
    this.#steps = steps;
  }

  get isStopped(): boolean {
    return this.#isStopped;
  }

  /**
   * Shuts down gracefully: transfers leadership to spare the cluster an election timeout, responds to pending
   * requests and seals the log.
   */
  stop(): void {
    if (this.#isStopping || this.#isStopped) return;
    this.#isStopping = true;
    const { platform } = this.#deps;
    const finish = () => this.#stopWith({ reason: "stopped" });
    const cancelTimeout = platform.after(TRANSFER_TIMEOUT_MS, finish);
    this.#steps.transferLeadership(() => {
      cancelTimeout();
      platform.soon(finish);
    });
  }

  /**
   * Stops immediately without acknowledging anything further, because the state of the disk may be unknown.
   */
  fail(error: unknown): void {
    if (this.#markStopped()) this.#failWith(error);
  }

  /** Fails after the current event loop iteration, so that queued messages can still be sent. */
  failSoon(error: Error): void {
    this.#deps.platform.soon(() => this.fail(error));
  }

  /** Closes the data directory, ignoring errors. */
  releaseDirectory(): void {
    try {
      this.#steps.closeDirectory();
    } catch {
      // Anything left unwritten is rewritten after the next start.
    }
  }

  /** Schedules an exit when the node is removed, and cancels it if the node is added back in time. */
  onMembershipEvent(event: ReplicaEvent): void {
    const { node, dataDirectory } = this.#options;
    if (this.#pendingRemoval === undefined) {
      if (event.kind !== "removed") return;
      const exit = toNodeExit(new RemovedError(node, event.index, dataDirectory));
      const cancel = this.#deps.platform.after(REMOVAL_DELAY_MS, () => this.#stopWith(exit));
      this.#pendingRemoval = { index: event.index, cancel };
      return;
    }
    const isMember = event.kind === "configuration"
      ? event.configuration.members.some(({ id }) => id === node)
      : event.kind === "superseded" && event.incarnation > this.#pendingRemoval.index;
    if (!isMember) return;
    this.#pendingRemoval.cancel();
    this.#pendingRemoval = undefined;
  }

  #stopWith(exit: NodeExit): void {
    if (!this.#markStopped()) return;
    const { onExit } = this.#deps;
    try {
      this.#steps.stopReplica();
    } catch (error) {
      return this.#failWith(error);
    }
    this.#steps.disconnect(STOP_GRACE_MS, () =>
      this.#closeDisk((error) => {
        if (error === undefined) onExit(exit);
        else onExit(toNodeExit(error), error);
      }));
  }

  #failWith(error: unknown): void {
    this.#deps.onFailure?.(error);
    try {
      this.#steps.abortReplica();
    } catch {
      // Report the original error. The next start deletes partial files.
    }
    this.#steps.disconnect(0, () => this.#closeDisk(() => this.#deps.onExit(toNodeExit(error), error)));
  }

  /**
   * Waits for the disk, closes the directory, and calls `onDone` once with any error. After a timeout, the
   * directory stays locked for as long as a write may still take effect.
   */
  #closeDisk(onDone: (error: unknown) => void): void {
    let hasTimedOut = false;
    const cancelTimeout = this.#startDiskTimeout((error) => {
      hasTimedOut = true;
      onDone(error);
    });
    this.#steps.drainDisk((drainError) =>
      this.#steps.stopBookkeeping((checkpointError) => {
        let error = drainError ?? checkpointError;
        cancelTimeout();
        try {
          this.#steps.closeDirectory();
        } catch (closeError) {
          error ??= closeError;
        }
        if (!hasTimedOut) onDone(error);
      })
    );
  }

  #startDiskTimeout(onTimeout: (error: Error) => void): () => void {
    const { platform, log, stopTimeoutMs } = this.#deps;
    if (stopTimeoutMs === undefined) return () => {};
    const { node, dataDirectory } = this.#options;
    const limit = `${stopTimeoutMs / 1_000} s`;
    let cancel = platform.after(DISK_NOTICE_MS, () => {
      log?.(`is waiting up to ${limit} for its disk before it stops`, { level: "warn", node });
      cancel = platform.after(stopTimeoutMs - DISK_NOTICE_MS, () => {
        const detail = `the disk did not finish its pending operations within ${limit}`;
        onTimeout(new StorageIoError(new FileSystemError("io", "close", dataDirectory, detail)));
      });
    });
    return () => cancel();
  }

  /** Marks the node as stopped. Returns false if it already was. */
  #markStopped(): boolean {
    if (this.#isStopped) return false;
    this.#isStopped = true;
    this.#pendingRemoval?.cancel();
    return true;
  }
}
