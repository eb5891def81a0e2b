/**
 * How a process learns that another one runs under its id, when the two take turns.
 *
 * Each may get only a part of the messages. Then each often seems dead, and the other begins a new life in its place.
 * Neither is heard for long enough to prove that two run (`rejoin.ts`), so they would go on for ever. But the log says
 * which question began each life, and a process knows which questions it has asked.
 *
 * @module
 */
import type { Member } from "../types.ts";

/** One life of another proves nothing: a question of an earlier process may have come late. */
const PROVING_LIVES = 2;
/** After so many election timeouts without another such life, the other process is taken to be gone. */
const FORGOTTEN_TIMEOUTS = 500;

export class Rivals {
  readonly #ownRounds = new Set<number>();
  readonly #otherRounds = new Set<number>();
  readonly #forgottenMs: number;
  #lastMs = -Infinity;

  constructor(electionTimeoutMs: number) {
    this.#forgottenMs = FORGOTTEN_TIMEOUTS * electionTimeoutMs;
  }

  /** Whether another process has lately taken the place of this one again and again. */
  isProven(nowMs: number): boolean {
    return this.#otherRounds.size >= PROVING_LIVES && nowMs - this.#lastMs < this.#forgottenMs;
  }

  /** This process asks to begin a new life. */
  noteAsked(round: number): void {
    this.#ownRounds.add(round);
  }

  /** An answer names this member. `ownLife` is the last life that this process had. */
  noteTold({ life, admission }: Member, ownLife: number, nowMs: number): void {
    // What the first question finds may have happened before this process began. A registration has no round.
    if (this.#ownRounds.size < 2 || life <= ownLife || admission === 0) return;
    if (this.#ownRounds.has(admission)) return;
    if (nowMs - this.#lastMs >= this.#forgottenMs) this.#otherRounds.clear();
    this.#otherRounds.add(admission);
    this.#lastMs = nowMs;
  }
}
