/**
 * The spaces of the store: the native one, which has no name, and any number of named ones. Each is a store of its own,
 * so that to drop one means to release an object. A space exists as long as it has pairs.
 *
 * @module
 */
import { MAX_SPACES } from "../../../packraft/mod.ts";
import { digestOf } from "../../state_machine/mod.ts";
import { copyBytesOf } from "./read_views.ts";
import type { ExpiryCutoff, Lease } from "../expiry/leases.ts";
import type { OldData } from "./retained_data.ts";
import { PairStore } from "./entry_store.ts";
import type { Watches } from "../watch/watches.ts";

/** The tables of a store never shrink, so an empty one goes. A small one stays: else each lock would make a new one. */
const MAX_EMPTY_BYTES = 64 * 1024;

export interface Space {
  readonly name: string;
  readonly pairs: PairStore;
}

/** The earliest end of a pair by the wall clock, and by elapsed time. */
interface Due {
  dueTimeMs: number;
  dueElapsedMs: number;
}

const NEVER: Readonly<Due> = { dueTimeMs: Infinity, dueElapsedMs: Infinity };

/** A named space, and its share of the sums, which are needed after every entry. */
interface NamedSpace extends Space, Due {
  /** A factor from the name: equal pairs in two spaces must give different digests. */
  readonly factor: number;
  digest: number;
  contentBytes: number;
  size: number;
}

export class Spaces {
  readonly native: Space;
  readonly #hashSeed: number;
  readonly #watches: Watches;
  readonly #named = new Map<string, NamedSpace>();
  /** All spaces by name; undefined if one has come or gone since. */
  #sorted: Space[] | undefined;
  readonly #oldData: OldData<PairStore>;
  #digest = 0;
  #contentBytes = 0;
  #size = 0;
  /** The earliest ends in the named spaces; undefined if they must be looked up again. */
  #due: Due | undefined = NEVER;

  /**
   * @param hashSeed a number that clients do not know
   * @param watches hears of all changes
   */
  constructor(hashSeed: number, watches: Watches, oldData: OldData<PairStore>) {
    this.#oldData = oldData;
    this.#hashSeed = hashSeed;
    this.#watches = watches;
    this.native = { name: "", pairs: new PairStore(hashSeed, watches.changesOf(""), this.#oldData) };
  }

  get digest(): number {
    return (this.native.pairs.digest + this.#digest) | 0;
  }

  get contentBytes(): number {
    return this.native.pairs.contentBytes + this.#contentBytes;
  }

  get surplusBytes(): number {
    return this.#oldData.surplusBytes(copyBytesOf(this.size, this.contentBytes));
  }

  get size(): number {
    return this.native.pairs.size + this.#size;
  }

  /** The earliest end of a pair by the wall clock, and by elapsed time; Infinity if there is none. */
  get dueTimeMs(): number {
    return Math.min(this.native.pairs.ends.dueTimeMs, this.#namedDue.dueTimeMs);
  }

  get dueElapsedMs(): number {
    return Math.min(this.native.pairs.ends.dueElapsedMs, this.#namedDue.dueElapsedMs);
  }

  /** The spaces that have pairs, in the order of their names. */
  inUse(): Space[] {
    this.#sorted ??= [this.native, ...this.#named.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
    return this.#sorted.filter(({ pairs }) => pairs.size > 0);
  }

  /** Those that have pairs with this lease, in the same order. */
  *of(lease: Lease): Generator<Space> {
    for (const name of lease.spaceNames) yield this.get(name) as Space;
  }

  get(name: string): Space | undefined {
    return name === "" ? this.native : this.#named.get(name);
  }

  /** The space of this name. Creates it if necessary; undefined if there are too many. */
  open(name: string): Space | undefined {
    const known = this.get(name);
    if (known !== undefined) return known;
    if (this.#named.size >= MAX_SPACES) {
      for (const space of this.#named.values()) if (space.pairs.size === 0) this.#discard(space);
      if (this.#named.size >= MAX_SPACES) return undefined;
    }
    const space = {
      name,
      pairs: new PairStore(this.#hashSeed, this.#watches.changesOf(name), this.#oldData),
      factor: digestOf(encoder.encode(name)) | 1,
      digest: 0,
      contentBytes: 0,
      size: 0,
      ...NEVER,
    };
    this.#named.set(name, space);
    this.#sorted = undefined;
    return space;
  }

  /** Drops a named space, with the entry at `index`. Returns how many pairs it had. */
  drop(name: string, index: number): number {
    const space = this.#named.get(name);
    if (space === undefined) return 0;
    if (space.pairs.size > 0) this.#watches.changesOf(name).drop(index);
    space.pairs.ends.leaveLeases();
    this.#discard(space);
    this.#digest = (this.#digest - space.digest) | 0;
    this.#contentBytes -= space.contentBytes;
    this.#size -= space.size;
    this.#due = undefined;
    return space.pairs.size;
  }

  /** Databases created later don't need the cutoffs: all their keys are newer. */
  setCutoffs(cutoffs: readonly ExpiryCutoff[]): void {
    for (const space of [this.native, ...this.#named.values()]) {
      space.pairs.ends.cutoffs = cutoffs;
      this.recount(space);
    }
  }

  /** A snapshot takes the place of all spaces. */
  discardAll(): void {
    for (const { pairs } of [this.native, ...this.#named.values()]) pairs.discard();
  }

  #discard({ name, pairs }: Space): void {
    pairs.discard();
    this.#named.delete(name);
    this.#sorted = undefined;
  }

  /** Call this after each write to a space. */
  recount({ name }: Space): void {
    const space = this.#named.get(name);
    if (space === undefined) return;
    const digest = Math.imul(space.pairs.digest, space.factor);
    const { contentBytes, size } = space.pairs;
    this.#digest = (this.#digest + digest - space.digest) | 0;
    this.#contentBytes += contentBytes - space.contentBytes;
    this.#size += size - space.size;
    Object.assign(space, { digest, contentBytes, size });
    if (size === 0 && space.pairs.heldBytes > MAX_EMPTY_BYTES) this.#discard(space);
    const { dueTimeMs, dueElapsedMs } = space.pairs.ends;
    if (dueTimeMs === space.dueTimeMs && dueElapsedMs === space.dueElapsedMs) return;
    Object.assign(space, { dueTimeMs, dueElapsedMs });
    this.#due = undefined;
  }

  /** Looked up on demand, because the passing time changes hundreds of spaces at once. */
  get #namedDue(): Due {
    if (this.#due !== undefined) return this.#due;
    const first = { ...NEVER };
    for (const { dueTimeMs, dueElapsedMs } of this.#named.values()) {
      if (dueTimeMs < first.dueTimeMs) first.dueTimeMs = dueTimeMs;
      if (dueElapsedMs < first.dueElapsedMs) first.dueElapsedMs = dueElapsedMs;
    }
    return this.#due = first;
  }
}

const encoder = new TextEncoder();
