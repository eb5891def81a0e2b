/**
 * Persists Raft's output in order.
 *
 * A batch that hits a recoverable error, such as a full disk, stays queued and is retried. The Raft core is
 * not notified until the batch is durable, so no message that depends on it is sent. A blocked node thus
 * acknowledges nothing, keeps serving reads while it is the leader, and resumes automatically.
 *
 * @module
 */
import type { WriteBlock } from "../../packraft/mod.ts";
import type { Persist } from "../raft/mod.ts";
import { type DurableStorage, StorageBlockedError } from "../storage/mod.ts";
import type { ReplicaOutput } from "./options.ts";

type DiskOutput = Pick<ReplicaOutput<unknown>, "emit" | "waitForDisk">;

const RETRY_MS = 200;

export class DurableBatches {
  readonly #storage: DurableStorage;
  readonly #output: DiskOutput;
  #queue: Persist[] = [];
  #retryMs = -Infinity;
  #writeBlock: WriteBlock = "none";

  constructor(storage: DurableStorage, output: DiskOutput) {
    this.#storage = storage;
    this.#output = output;
  }

  /** Why the last write was blocked, or "none". */
  get writeBlock(): WriteBlock {
    return this.#writeBlock;
  }

  get isBlocked(): boolean {
    return this.#writeBlock !== "none";
  }

  /** The time of the next attempt. */
  get retryMs(): number {
    return this.isBlocked ? this.#retryMs : Infinity;
  }

  push(persist: Persist): void {
    this.#queue.push(persist);
  }

  /** Records the commit index at shutdown. The entries up to it must be durable. */
  recordCommit(commitIndex: number): void {
    if (this.isBlocked || commitIndex === 0) return;
    try {
      this.#storage.append({ sequence: 0, hardState: undefined, entries: [], commitIndex });
    } catch (error) {
      if (!(error instanceof StorageBlockedError)) throw error;
    }
  }

  /** Discards queued entries after a snapshot has replaced the whole log. */
  dropEntries(): void {
    this.#queue = this.#queue.map((persist) => ({ ...persist, entries: [] }));
  }

  /**
   * Writes all queued batches with one fsync. Returns the last durable sequence, or undefined if nothing was
   * written. Propagates storage errors other than `StorageBlockedError`.
   */
  write(nowMs: number): number | undefined {
    if (this.#queue.length === 0 || (this.isBlocked && nowMs < this.#retryMs)) return undefined;
    const sequence = this.#append(nowMs);
    if (sequence === undefined) return undefined;
    if (this.#output.waitForDisk === undefined) this.#sync();
    else this.#output.waitForDisk(this.#sync);
    return sequence;
  }

  readonly #sync = (): void => this.#storage.sync();

  #append(nowMs: number): number | undefined {
    let count = 0;
    try {
      for (const persist of this.#queue) {
        this.#storage.append(persist);
        count++;
      }
      this.#setBlocked(undefined);
    } catch (error) {
      if (!(error instanceof StorageBlockedError)) throw error;
      this.#retryMs = nowMs + RETRY_MS;
      this.#setBlocked(error);
    }
    return this.#queue.splice(0, count).at(-1)?.sequence;
  }

  #setBlocked(blocked: StorageBlockedError | undefined): void {
    const writeBlock = blocked?.writeBlock ?? "none";
    if (writeBlock === this.#writeBlock) return;
    this.#writeBlock = writeBlock;
    this.#output.emit({ kind: "writeBlock", writeBlock, detail: blocked?.message ?? "" });
  }
}
