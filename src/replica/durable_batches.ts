/**
 * Brings what Raft has to keep to the disk, in order.
 *
 * A node waits out a full disk, and the other obstacles after which nothing was written. A batch that met one stays
 * here, and the node tries it again. Nothing that depends on it leaves the node meanwhile, because the server is not
 * told that it is durable. So such a node promises nothing, answers reads as long as it leads, and goes on by itself
 * when the obstacle is gone.
 *
 * @module
 */
import type { WriteObstacle } from "../../packraft/mod.ts";
import type { Persist } from "../raft/mod.ts";
import { type DurableStorage, StorageBlockedError } from "../storage/mod.ts";
import type { ReplicaOutput } from "./options.ts";

type DiskOutput = Pick<ReplicaOutput<unknown>, "tell" | "waitForDisk">;

/** How long the disk is left alone after an obstacle. */
const RETRY_MS = 200;

export class DurableBatches {
  readonly #storage: DurableStorage;
  readonly #output: DiskOutput;
  #waiting: Persist[] = [];
  #retryMs = -Infinity;
  #obstacle: WriteObstacle = "none";

  constructor(storage: DurableStorage, output: DiskOutput) {
    this.#storage = storage;
    this.#output = output;
  }

  /** What the last attempt met. */
  get obstacle(): WriteObstacle {
    return this.#obstacle;
  }

  get isBlocked(): boolean {
    return this.#obstacle !== "none";
  }

  /** When another attempt is due. */
  get retryMs(): number {
    return this.isBlocked ? this.#retryMs : Infinity;
  }

  push(persist: Persist): void {
    this.#waiting.push(persist);
  }

  /** Remembers that entries up to `commitIndex`, which are durable, are committed: the last thing that a node writes. */
  recordCommit(commitIndex: number): void {
    if (this.isBlocked || commitIndex === 0) return;
    try {
      this.#storage.append({ sequence: 0, hardState: undefined, entries: [], commitIndex });
    } catch (error) {
      if (!(error instanceof StorageBlockedError)) throw error;
    }
  }

  /** A snapshot has taken the place of the whole log: entries that were to be appended to it are void. */
  dropEntries(): void {
    this.#waiting = this.#waiting.map((persist) => ({ ...persist, entries: [] }));
  }

  /**
   * Writes what waits, with one sync for all of it. Returns the sequence up to which all is durable, or undefined if
   * nothing was written. Throws what the storage throws, except for an obstacle.
   */
  write(nowMs: number): number | undefined {
    if (this.#waiting.length === 0 || (this.isBlocked && nowMs < this.#retryMs)) return undefined;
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
      for (const persist of this.#waiting) {
        this.#storage.append(persist);
        count++;
      }
      this.#meet(undefined);
    } catch (error) {
      if (!(error instanceof StorageBlockedError)) throw error;
      this.#retryMs = nowMs + RETRY_MS;
      this.#meet(error);
    }
    return this.#waiting.splice(0, count).at(-1)?.sequence;
  }

  #meet(blocked: StorageBlockedError | undefined): void {
    const obstacle = blocked?.obstacle ?? "none";
    if (obstacle === this.#obstacle) return;
    this.#obstacle = obstacle;
    this.#output.tell({ kind: "writeObstacle", obstacle, detail: blocked?.message ?? "" });
  }
}
