/**
 * Limits how much of a node-wide resource each token may hold.
 *
 * @module
 */
import type { Principal } from "../../state_machine/mod.ts";

export class TokenLimit {
  readonly limit: number;
  /** Keyed by name, so that both tokens of a rotation count together. */
  readonly #used = new Map<string, number>();

  constructor(capacity: number, tokenPercent: number) {
    this.limit = Math.floor(capacity * tokenPercent / 100);
  }

  /**
   * Returns a release function to call once, or undefined if the weight does not fit. Admins and clients that need no
   * token are not limited.
   */
  tryAcquire(weight: number, principal: Principal | undefined): (() => void) | undefined {
    if (principal === undefined || principal.isAdmin) return () => {};
    const { name } = principal;
    const used = (this.#used.get(name) ?? 0) + weight;
    if (used > this.limit) return undefined;
    this.#used.set(name, used);
    return () => void this.#used.set(name, (this.#used.get(name) ?? 0) - weight);
  }
}
