/**
 * A resource that rejects stale fencing tokens and checks mutual exclusion: a client that has seen a newer
 * token must not consider its own lock held.
 *
 * The check relies on causality instead of clocks, so pausing a process at any point cannot cause a false
 * positive.
 *
 * @module
 */

/** Under this prefix, the holders append their fencing tokens with fenced writes. */
export const FENCED_PREFIX = "fenced/";

export interface ResourceAccess {
  /** The client's PID. */
  readonly client: number;
  readonly token: string;
  /** The highest token that the client had received from the resource before it read `lock.isHeld`, or "". */
  readonly known: string;
  readonly isHeld: boolean;
}

export class FencedResource {
  /** Number of distinct tokens accepted. */
  grants = 0;
  readonly violations: string[] = [];
  readonly #rejected = new Set<string>();
  /** The tokens of the holders that were released by force. Such a holder learns of that only afterwards. */
  readonly revokedTokens = new Set<string>();
  readonly #now: () => number;
  #greatest = "";
  #client = 0;
  #grantedAtMs: number | undefined;
  #longestGapMs = 0;
  #nextGrant = Promise.withResolvers<number>();

  constructor(now: () => number = () => performance.now()) {
    this.#now = now;
  }

  /**
   * Returns the highest token accepted so far. If that is not the client's token, the access was rejected.
   */
  use({ client, token, known, isHeld }: ResourceAccess): string {
    if (isHeld && token < known && !this.revokedTokens.has(token)) {
      this.violations.push(`process ${client} held the lock with ${token}, though ${known} had been granted`);
    }
    if (token === this.#greatest && client !== this.#client) {
      this.violations.push(`processes ${this.#client} and ${client} were both granted ${token}`);
    }
    if (token < this.#greatest) this.#rejected.add(token);
    else if (token > this.#greatest) this.#accept(token, client);
    return this.#greatest;
  }

  /** Number of distinct stale tokens. */
  get rejectedTokens(): number {
    return this.#rejected.size;
  }

  /** The longest interval without a grant, including the current one. */
  get longestGapMs(): number {
    return Math.max(this.#longestGapMs, this.#gapMs());
  }

  /** Resolves to the PID of the next holder on its first access. */
  nextGrant(): Promise<number> {
    return this.#nextGrant.promise;
  }

  #accept(token: string, client: number): void {
    this.#longestGapMs = this.longestGapMs;
    this.#grantedAtMs = this.#now();
    this.#greatest = token;
    this.#client = client;
    this.grants++;
    this.#nextGrant.resolve(client);
    this.#nextGrant = Promise.withResolvers();
  }

  #gapMs(): number {
    return this.#grantedAtMs === undefined ? 0 : this.#now() - this.#grantedAtMs;
  }
}
