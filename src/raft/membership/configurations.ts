/**
 * Tracks the cluster configurations in the log (section 6; Ongaro's thesis, chapter 4).
 *
 * A server uses the latest configuration in its log, committed or not. Waiting for the commit would allow two
 * disjoint quorums. Truncating a configuration entry reinstates the previous one, so all of them are kept,
 * along with the one in effect at the start of the log.
 *
 * An entry may omit addresses (`hasAddresses`), in which case each node takes them from its configuration
 * file. An operator can therefore move a cluster whose membership has never changed by editing that file.
 *
 * @module
 */
import type {
  Configuration,
  Entry,
  LogPosition,
  Member,
  MemberAddress,
  MembershipCodec,
  NodeId,
} from "../types.ts";

export class Configurations {
  readonly #codec: MembershipCodec;
  /** Oldest first. Never empty. */
  #all: Configuration[];

  /**
   * @param base the configuration at the start of the log, or a later committed one
   * @param entries the log; configuration entries up to `base.index` are skipped
   */
  constructor(codec: MembershipCodec, base: Configuration, entries: readonly Entry[]) {
    this.#codec = codec;
    this.#all = [base];
    for (const entry of entries) this.append(entry);
  }

  get newest(): Configuration {
    const newest = this.#all.at(-1);
    if (newest === undefined) throw new Error("configuration list is empty");
    return newest;
  }

  /** Returns the newest configuration at or before `commitIndex`, which is the latest committed one. */
  committed(commitIndex: number): Configuration {
    const { newest } = this;
    // Fast path: this is called several times per message.
    if (newest.index <= commitIndex) return newest;
    return this.#all.findLast(({ index }) => index <= commitIndex) ?? this.#all[0] ?? newest;
  }

  /** Returns the latest address of a current or recently removed member. */
  addressOf(node: NodeId): Member | undefined {
    for (let at = this.#all.length - 1; at >= 0; at--) {
      const member = findMember(this.#all[at], node);
      if (member !== undefined) return member;
    }
    return undefined;
  }

  /**
   * Records the configuration in `entry`, if it has a new one, and returns whether it did. Call it for each
   * appended entry.
   */
  append(entry: Entry): boolean {
    if (entry.kind !== "configuration" || entry.index <= this.newest.index) return false;
    const { index, term } = entry;
    this.#all.push(withAddresses({ index, term, ...this.#codec.decode(entry.data) }, this.newest));
    return true;
  }

  /**
   * Drops the newest configurations until one satisfies `keeps`, but never the oldest. Call it after
   * truncating the log. Returns whether the configuration changed.
   */
  truncate(keeps: (configuration: Configuration) => boolean): boolean {
    const count = this.#all.length;
    while (this.#all.length > 1 && !keeps(this.newest)) this.#all.pop();
    return this.#all.length < count;
  }

  /** Drops the configurations that were superseded at or before index `base`. */
  compact(base: number): void {
    const first = this.#all.findLastIndex(({ index }) => index <= base);
    if (first > 0) this.#all = this.#all.slice(first);
  }

  /**
   * Replaces all configurations with a snapshot's, `base`. Call it when that snapshot replaces the log. If
   * the oldest known configuration is newer than `base`, it is kept instead, because it is committed too.
   */
  restart(base: Configuration): void {
    const [oldest = base] = this.#all;
    this.#all = [oldest.index > base.index ? oldest : withAddresses(base, oldest)];
  }

  /**
   * Adopts `base`, a committed configuration from another server, in place of all configurations up to its
   * index. Configurations with a higher index but an earlier term can never commit, and must be dropped here
   * too: a joining node may have learned one from a deposed leader rather than from its log, so no truncation
   * would remove it.
   */
  advance(base: Configuration): void {
    const later = this.#all.filter(({ index, term }) => index > base.index && term >= base.term);
    this.#all = [withAddresses(base, this.newest), ...later];
  }
}

/** Fills in addresses from `known`, unless the configuration has its own. */
export function withAddresses(configuration: Configuration, known: Configuration): Configuration {
  if (configuration.hasAddresses) return configuration;
  const members = configuration.members.map((member) => {
    return withAddress(findMember(known, member.id) ?? member, member);
  });
  return { ...configuration, members };
}

export function withAddress(
  address: MemberAddress,
  { id, role, incarnation, admission }: Omit<Member, keyof MemberAddress>,
): Member {
  return { ...address, id, role, incarnation, admission };
}

export function findMember(configuration: Configuration | undefined, node: NodeId): Member | undefined {
  if (configuration === undefined) return undefined;
  const { members } = configuration;
  // Called a dozen times per message, so avoid the closure that `find` allocates.
  for (let at = 0; at < members.length; at++) {
    const member = members[at];
    if (member?.id === node) return member;
  }
  return undefined;
}

export function voterIds({ members }: Pick<Configuration, "members">): NodeId[] {
  return members.filter(({ role }) => role === "voter").map(({ id }) => id);
}

/** Whether `a` is later than `b`, comparing terms first and then indexes. */
export function isNewer(a: LogPosition, b: LogPosition): boolean {
  return a.term > b.term || (a.term === b.term && a.index > b.index);
}
