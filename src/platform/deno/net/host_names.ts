/**
 * Finds the addresses of host names, without delaying the traffic.
 *
 * A resolver may take a third of a second, or be silent for ten. A node that asked it before each connection would seem
 * dead although all links work. So the node keeps the addresses that it has found and uses them while it asks again. It
 * finds a name that has moved a moment later.
 *
 * @module
 */

/** Resolves to all addresses of a name, the preferred one first. Rejects if there are none. */
export type Lookup = (name: string) => Promise<readonly string[]>;

/** Asks the system: `/etc/hosts`, then its name servers. */
export const systemLookup: Lookup = async (name) => {
  // Imported here because most clusters are configured with addresses.
  const { lookup } = await import("node:dns/promises");
  const found = await lookup(name, { all: true, verbatim: true });
  return [...new Set(found.map(({ address }) => address))];
};

/** Whether a host is an IP address, which needs no lookup. */
export function isAddress(host: string): boolean {
  return host.includes(":") || /^[\d.]+$/.test(host);
}

/** A name in use is looked up again after this time. */
const STALE_MS = 30_000;
/** A name whose addresses do not work is looked up again, but not more often than this. */
const PAUSE_MS = 1_000;
/** Anyone may claim to be found at some name. A cluster has only a few. */
const MAX_NAMES = 32;
/** A lookup cannot be stopped, and takes a thread. Behind thousands of made-up names, those of members would wait. */
const MAX_LOOKUPS = 16;

interface Known {
  addresses: readonly string[];
  askedMs: number;
  /** The present lookup. It rejects if it finds nothing. */
  lookup: Promise<void> | undefined;
}

export class HostNames {
  readonly #lookup: Lookup;
  readonly #now: () => number;
  readonly #known = new Map<string, Known>();
  #lookupCount = 0;

  constructor(lookup: Lookup, now: () => number) {
    this.#lookup = lookup;
    this.#now = now;
  }

  /**
   * The addresses of a host, the one to try first in front. Waits for the resolver only if no address was ever found.
   */
  async addressesOf(host: string): Promise<readonly string[]> {
    if (isAddress(host)) return [host];
    if (this.#lookupCount >= MAX_LOOKUPS && !this.#known.has(host)) {
      throw new Error(`cannot resolve ${host} while ${MAX_LOOKUPS} other names wait for the resolver`);
    }
    const known = this.#entryOf(host);
    const ageMs = this.#now() - known.askedMs;
    if (known.lookup === undefined && ageMs > (known.addresses.length > 0 ? STALE_MS : 0)) {
      this.#ask(host, known);
    }
    if (known.addresses.length === 0) await known.lookup;
    return known.addresses;
  }

  /** Nobody answers at this address. The next attempt begins with another, and the name is looked up again. */
  failed(host: string, address: string): void {
    const known = this.#known.get(host);
    if (known === undefined) return;
    if (known.addresses[0] === address) known.addresses = [...known.addresses.slice(1), address];
    if (known.lookup === undefined && this.#now() - known.askedMs > PAUSE_MS) this.#ask(host, known);
  }

  #entryOf(host: string): Known {
    const known = this.#known.get(host) ?? { addresses: [], askedMs: -Infinity, lookup: undefined };
    this.#known.delete(host);
    this.#known.set(host, known);
    for (const oldest of this.#known.keys()) {
      if (this.#known.size <= MAX_NAMES) break;
      this.#known.delete(oldest);
    }
    return known;
  }

  #ask(host: string, known: Known): void {
    known.askedMs = this.#now();
    this.#lookupCount++;
    known.lookup = this.#lookup(host).then((addresses) => {
      // The address that works stays in front.
      const [first] = known.addresses;
      const isKept = first !== undefined && addresses.includes(first);
      known.addresses = isKept ? [first, ...addresses.filter((address) => address !== first)] : addresses;
    }).finally(() => {
      known.lookup = undefined;
      this.#lookupCount--;
    });
    // A caller that has addresses does not wait for the lookup.
    known.lookup.catch(() => {});
  }
}
