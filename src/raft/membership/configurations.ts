/**
 * Who the members are, as the log has it (section 6; Ongaro's thesis, chapter 4).
 *
 * A server uses the newest configuration in its log, committed or not. If servers waited for the commit, two majorities
 * that share no server could each believe in their own configuration. When a later leader removes such an entry from
 * the log, the configuration before it counts again. So this file keeps all configurations of the log, and the one that
 * was in force where the log begins.
 *
 * An entry may leave out the addresses of the members (`hasAddresses`). Then each node takes them from its
 * configuration file, as it does at the beginning. So people can move a cluster whose members have never changed by
 * changing that file.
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
  /** The oldest first; there is always one. */
  #all: Configuration[];

  /**
   * @param base the configuration in force where the log begins, or at a later entry that is known to be committed
   * @param entries the log: configurations at or before the base's index are known already
   */
  constructor(codec: MembershipCodec, base: Configuration, entries: readonly Entry[]) {
    this.#codec = codec;
    this.#all = [base];
    for (const entry of entries) this.append(entry);
  }

  get newest(): Configuration {
    const newest = this.#all.at(-1);
    if (newest === undefined) throw new Error("there is always a configuration");
    return newest;
  }

  /** The newest at or before `commitIndex`. */
  committed(commitIndex: number): Configuration {
    const { newest } = this;
    // This is nearly always so, and each message asks several times.
    if (newest.index <= commitIndex) return newest;
    return this.#all.findLast(({ index }) => index <= commitIndex) ?? this.#all[0] ?? newest;
  }

  /** Where a member is found, or one that was a member not long ago. */
  addressOf(node: NodeId): Member | undefined {
    for (let at = this.#all.length - 1; at >= 0; at--) {
      const member = memberOf(this.#all[at], node);
      if (member !== undefined) return member;
    }
    return undefined;
  }

  /** An entry was appended to the log. Returns whether it holds a configuration. */
  append(entry: Entry): boolean {
    if (entry.kind !== "configuration" || entry.index <= this.newest.index) return false;
    const { index, term } = entry;
    this.#all.push(withAddresses({ index, term, ...this.#codec.decode(entry.data) }, this.newest));
    return true;
  }

  /** Entries at the end of the log are gone. Returns whether another configuration is in force now. */
  truncate(keeps: (configuration: Configuration) => boolean): boolean {
    const count = this.#all.length;
    while (this.#all.length > 1 && !keeps(this.newest)) this.#all.pop();
    return this.#all.length < count;
  }

  /** The log begins after `base`: what was replaced before that is not needed any more. */
  compact(base: number): void {
    const first = this.#all.findLastIndex(({ index }) => index <= base);
    if (first > 0) this.#all = this.#all.slice(first);
  }

  /** The log begins anew after a snapshot with `base`. The oldest that is known is committed, and may be newer. */
  restart(base: Configuration): void {
    const [oldest = base] = this.#all;
    this.#all = [oldest.index > base.index ? oldest : withAddresses(base, oldest)];
  }

  /**
   * Takes in a committed configuration from elsewhere: those of the log up to its index are known with it. One of an
   * earlier term cannot follow it. It has to go here: a node that joins may have it from a deposed leader, and not from
   * its log, where a truncation would remove it.
   */
  advance(base: Configuration): void {
    const later = this.#all.filter(({ index, term }) => index > base.index && term >= base.term);
    this.#all = [withAddresses(base, this.newest), ...later];
  }
}

/** A configuration with the addresses that are known here, unless it says itself where its members are. */
export function withAddresses(configuration: Configuration, known: Configuration): Configuration {
  if (configuration.hasAddresses) return configuration;
  const members = configuration.members.map((member) => {
    return movedTo(memberOf(known, member.id) ?? member, member);
  });
  return { ...configuration, members };
}

/** A member at an address, wherever it was before. */
export function movedTo(
  address: MemberAddress,
  { id, role, life, admission }: Omit<Member, keyof MemberAddress>,
): Member {
  return { ...address, id, role, life, admission };
}

export function memberOf(configuration: Configuration | undefined, node: NodeId): Member | undefined {
  if (configuration === undefined) return undefined;
  const { members } = configuration;
  // This runs a dozen times for each message: `find` would make a function each time.
  for (let at = 0; at < members.length; at++) {
    const member = members[at];
    if (member?.id === node) return member;
  }
  return undefined;
}

export function votersOf({ members }: Pick<Configuration, "members">): NodeId[] {
  return members.filter(({ role }) => role === "voter").map(({ id }) => id);
}

/**
 * Whether `a` is a later entry than `b`, or made by one. If the two are not in one log, the one of the later term is
 * later.
 */
export function isNewer(a: LogPosition, b: LogPosition): boolean {
  return a.term > b.term || (a.term === b.term && a.index > b.index);
}
