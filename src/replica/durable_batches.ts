/**
 * Brings what Raft has to keep to the disk, in order.
 *
 * A full disk is the one failure that a node waits out. A batch that found no room stays here, and the node tries it
 * again. Nothing that depends on it leaves the node meanwhile, because the server is not told that it is durable. So a
 * node without room promises nothing, answers reads as long as it leads, and goes on by itself when there is room.
 *
 * @module
 */
import type { Persist } from "../raft/mod.ts";
import type { DurableStorage } from "../storage/durable_storage.ts";
import { StorageFullError } from "../storage/errors.ts";
import type { ReplicaOutput } from "./surroundings.ts";

type DiskOutput = Pick<ReplicaOutput<unknown>, "tell" | "waitForDisk">;

/** How long a full disk is left alone. */
const RETRY_MS = 200;

export class DurableBatches {
  readonly #storage: DurableStorage;
  readonly #output: DiskOutput;
  #waiting: Persist[] = [];
  #retryMs = -Infinity;
  #isFull = false;

  constructor(storage: DurableStorage, output: DiskOutput) {
    this.#storage = storage;
    this.#output = output;
  }

  get isFull(): boolean {
    return this.#isFull;
  }

  /** When another attempt is due. */
  get retryMs(): number {
    return this.#isFull ? this.#retryMs : Infinity;
  }

  push(persist: Persist): void {
    this.#waiting.push(persist);
  }

  /** Remembers that entries up to `commitIndex`, which are durable, are committed: the last thing that a node writes. */
  recordCommit(commitIndex: number): void {
    if (this.#isFull || commitIndex === 0) return;
    try {
      this.#storage.append({ sequence: 0, hardState: undefined, entries: [], commitIndex });
    } catch (error) {
      if (!(error instanceof StorageFullError)) throw error;
    }
  }

  /** A snapshot has taken the place of the whole log: entries that were to be appended to it are void. */
  dropEntries(): void {
    this.#waiting = this.#waiting.map((persist) => ({ ...persist, entries: [] }));
  }

  /**
   * Writes what waits, with one sync for all of it. Returns the sequence up to which all is durable, or undefined if
   * nothing was written. Throws what the storage throws, except for a full disk.
   */
  write(nowMs: number): number | undefined {
    if (this.#waiting.length === 0 || (this.#isFull && nowMs < this.#retryMs)) return undefined;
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
      this.#setFull(undefined);
    } catch (error) {
      if (!(error instanceof StorageFullError)) throw error;
      this.#retryMs = nowMs + RETRY_MS;
      this.#setFull(error.message);
    }
    return this.#waiting.splice(0, count).at(-1)?.sequence;
  }

  #setFull(detail: string | undefined): void {
    const isFull = detail !== undefined;
    if (isFull === this.#isFull) return;
    this.#isFull = isFull;
    this.#output.tell({ kind: "diskFull", detail });
  }
}
