/**
 * Reads that wait until the server is sure who leads. Those that come in one turn are one question to it: it finds out
 * once for all of them.
 *
 * @module
 */
import { Fifo } from "../../../packraft/mod.ts";
import type { RaftServer } from "../../raft/mod.ts";
import { PREPARED_AT_ONCE, type Read } from "../../state_machine/mod.ts";

/** The askers and their reads: items at the same place belong together. */
export interface Reads<Asker> {
  readonly askers: Asker[];
  readonly reads: Read[];
}

export class ReadQueue<Asker> {
  readonly #raft: RaftServer;
  readonly #nextToken: () => number;
  /** The reads since the last question: those that only the leader serves, and those that any node does. */
  #forLeader: Reads<Asker> = { askers: [], reads: [] };
  #forAny: Reads<Asker> = { askers: [], reads: [] };
  readonly #asked = new Map<number, Reads<Asker>>();
  /** The reads that may be answered, in runs that are prepared together. A later state serves them just as well. */
  readonly #readable = new Fifo<Reads<Asker>>();
  #size = 0;

  constructor(raft: RaftServer, nextToken: () => number) {
    this.#raft = raft;
    this.#nextToken = nextToken;
  }

  get size(): number {
    return this.#size;
  }

  /** Those that have no answer yet. */
  *[Symbol.iterator](): Generator<Reads<Asker>> {
    yield* this.#readable;
    yield* this.#asked.values();
    yield this.#forLeader;
    yield this.#forAny;
  }

  add(asker: Asker, read: Read): void {
    const { askers, reads } = read.mode === "any" ? this.#forAny : this.#forLeader;
    askers.push(asker);
    reads.push(read);
    this.#size++;
  }

  /** Asks the server for all that have come since the last time. */
  ask(): void {
    if (this.#forLeader.askers.length > 0) {
      this.#ask(this.#forLeader, false);
      this.#forLeader = { askers: [], reads: [] };
    }
    if (this.#forAny.askers.length > 0) {
      this.#ask(this.#forAny, true);
      this.#forAny = { askers: [], reads: [] };
    }
  }

  /** The server has said what became of a question: hands back the reads that it was asked for. */
  take(token: number): Reads<Asker> | undefined {
    const reads = this.#asked.get(token);
    if (reads === undefined) return undefined;
    this.#asked.delete(token);
    this.#size -= reads.askers.length;
    return reads;
  }

  /** The reads of this question may be answered. Returns whether it was one for reads. */
  noteReadable(token: number): boolean {
    const all = this.#asked.get(token);
    if (all === undefined) return false;
    this.#asked.delete(token);
    for (let start = 0; start < all.reads.length; start += PREPARED_AT_ONCE) {
      const end = start + PREPARED_AT_ONCE;
      this.#readable.push({ askers: all.askers.slice(start, end), reads: all.reads.slice(start, end) });
    }
    return true;
  }

  get hasReadable(): boolean {
    return this.#readable.length > 0;
  }

  /** The next few that may be answered. */
  takeReadable(): Reads<Asker> | undefined {
    const run = this.#readable.shift();
    this.#size -= run?.reads.length ?? 0;
    return run;
  }

  /** Forgets all. */
  clear(): void {
    this.#asked.clear();
    this.#readable.clear();
    this.#forLeader = { askers: [], reads: [] };
    this.#forAny = { askers: [], reads: [] };
    this.#size = 0;
  }

  #ask(reads: Reads<Asker>, isForAny: boolean): void {
    const token = this.#nextToken();
    this.#asked.set(token, reads);
    this.#raft.step({ kind: "read", token, isForAny });
  }
}
