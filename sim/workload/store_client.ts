/**
 * A simulated client that runs conditional transactions and range reads, holds a lease, and resumes a watch
 * across nodes. Every response is checked immediately.
 *
 * It tests the nodes, so it reads the watch protocol directly: the public client would hide a repeated event.
 *
 * @module
 */
import {
  type Atomic,
  ByteReader,
  ByteWriter,
  type ClientResponse,
  type Mutation,
  MUTATION_DEFAULTS,
  type Range,
  READ_RESULT,
  type Schema,
  STORE_COMMANDS,
  STORE_QUERIES,
  type StoreCommands,
  WATCH_EVENTS,
} from "../../packraft/mod.ts";
import type { NodeId } from "../../src/raft/mod.ts";
import type { ClientWorld, SimClient } from "./client.ts";
import { MAX_WALL_SKEW_MS, type Random, SIM_EPOCH_MS } from "../platform/mod.ts";
import { type StoreChecker, WatchChecker } from "../checkers/store_checker.ts";
import type { ModelChange } from "../checkers/store_model.ts";

/**
 * The keys that these clients' mutations name. There are few, to cause contention, and they are disjoint from
 * the keys of the single-key clients.
 */
const KEYS = ["s0", "s1", "s2", "s3"];
const DATABASES = ["", "db"];
const FIRST_KEY = "s", LAST_KEY = "t";
/** Upper bound on the delay before a watch voluntarily switches nodes. */
const MAX_WATCH_MS = 5_000;
/** A node that sends nothing for this long is considered down. */
const WATCH_TIMEOUT_MS = 6_000;
const RETRY_DELAY_MS = 100;

const encoder = new TextEncoder();
export interface StoreWorld extends ClientWorld {
  /** Opens a watch on a node. The callback receives `"refused"` when the connection ends. */
  watch(
    client: number,
    node: NodeId,
    query: Uint8Array,
    onResponse: (response: ClientResponse | "refused") => void,
  ): { close(): void };
}

export class StoreClient {
  readonly #world: StoreWorld;
  readonly #checker: StoreChecker;
  readonly #client: SimClient;
  readonly #random: Random;
  readonly #thinkMs: number;
  readonly #database: string;
  /** Last version read for each key. */
  readonly #versions = new Map<string, number>();
  #lease = 0;
  #watch: WatchChecker | undefined;
  /** Incremented on each reconnect, so callbacks from earlier connections are ignored. */
  #watchGeneration = 0;
  #isBusy = false;
  #isStopped = false;

  constructor(world: StoreWorld, checker: StoreChecker, client: SimClient, random: Random, thinkMs: number) {
    this.#world = world;
    this.#checker = checker;
    this.#client = client;
    this.#random = random;
    this.#thinkMs = thinkMs;
    this.#database = random.pick(DATABASES);
  }

  /** Issues operations until stopped. The watch keeps running after that. */
  start(): void {
    this.#scheduleNext();
    this.#readToWatch();
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Whether the watch has delivered every change so far. */
  get isUpToDate(): boolean {
    return this.#watch?.isUpToDate === true;
  }

  #scheduleNext(): void {
    this.#world.queue.after(-Math.log(1 - this.#random.next()) * this.#thinkMs, () => {
      if (this.#isStopped) return;
      if (!this.#isBusy) this.#startRandomOperation();
      this.#scheduleNext();
    });
  }

  #startRandomOperation(): void {
    const roll = this.#random.next();
    if (roll < 0.5) this.#submit("atomic", this.#randomAtomic());
    else if (roll < 0.8) this.#read(this.#randomRanges());
    else if (this.#lease === 0) {
      const ttlMs = Math.ceil(this.#random.between(200, 5_000));
      this.#submit("grantLease", { ttlMs }, (index) => this.#lease = index);
    } else if (roll < 0.95) this.#submit("renewLease", { lease: this.#lease });
    else {
      this.#submit("revokeLease", { lease: this.#lease });
      this.#lease = 0;
    }
  }

  // ------------------------------------------------------------------------------------- writes and reads

  #submit<Name extends keyof StoreCommands>(
    name: Name,
    fields: StoreCommands[Name],
    done: (index: number) => void = () => {},
  ): void {
    const { number, schema } = STORE_COMMANDS[name];
    const minIndex = this.#checker.acknowledgedUpTo;
    this.#isBusy = true;
    this.#client.submit(encodeOperation(number, schema, fields), (response) => {
      this.#isBusy = false;
      if (response === "unknown" || response.type !== "SubmitResponse") return;
      this.#checker.wrote(this.#client.id, minIndex, response.index, response.result);
      done(response.index);
    });
  }

  #randomAtomic(): Atomic {
    const key = this.#random.pick(KEYS);
    const checks = this.#random.chance(0.6)
      ? [{ key: encoder.encode(key), version: this.#versions.get(key) ?? 0 }]
      : [];
    const mutations = Array.from({ length: 1 + this.#random.below(3) }, () => this.#randomMutation());
    return { database: this.#database, checks, mutations };
  }

  #randomMutation(): Mutation {
    const key = encoder.encode(this.#random.pick(KEYS));
    const roll = this.#random.next();
    if (roll < 0.1) return { ...MUTATION_DEFAULTS, kind: "delete", key };
    if (roll < 0.15) {
      return { ...MUTATION_DEFAULTS, kind: "deleteRange", key, before: encoder.encode(LAST_KEY) };
    }
    if (roll < 0.2) return { ...MUTATION_DEFAULTS, kind: "setVersionstamped", key, ttlMs: 1_000 };
    const value = Uint8Array.of(this.#random.below(256), 0, 0, 0, 0, 0, 0, 0);
    const kind = this.#random.pick(["set", "set", "update", "sum", "max"] as const);
    // Occasionally set a non-numeric value, so that a later sum or max rejects its whole transaction.
    const encoding = kind !== "set" || this.#random.chance(0.9) ? "u64" : "bytes";
    return { ...MUTATION_DEFAULTS, kind, key, value, encoding, ...this.#randomExpiry() };
  }

  #randomExpiry(): Partial<Mutation> {
    const roll = this.#random.next();
    if (roll < 0.2) return { ttlMs: Math.ceil(this.#random.between(100, 5_000)) };
    // Within the error of the simulated clocks, so that clock steps cross the deadline in both directions.
    if (roll > 0.85) {
      return {
        expiresAtMs: SIM_EPOCH_MS + Math.ceil(this.#random.between(-MAX_WALL_SKEW_MS, MAX_WALL_SKEW_MS)),
      };
    }
    return roll < 0.4 ? { lease: this.#lease } : {};
  }

  #randomRanges(): Range[] {
    return Array.from({ length: 1 + this.#random.below(2) }, () => ({
      from: encoder.encode(this.#random.pick([FIRST_KEY, ...KEYS])),
      before: encoder.encode(LAST_KEY),
      limit: this.#random.below(4),
      reverse: this.#random.chance(0.5),
      select: this.#random.pick(["entries", "entries", "keys", "count"] as const),
    }));
  }

  #read(ranges: readonly Range[], done: (index: number | undefined) => void = () => {}): void {
    const query = { database: this.#database, ranges };
    const { number, schema } = STORE_QUERIES.read;
    const minIndex = this.#checker.acknowledgedUpTo;
    this.#isBusy = true;
    this.#client.query(encodeOperation(number, schema, query), (response) => {
      this.#isBusy = false;
      if (response === "unknown" || response.type !== "QueryResponse") return done(undefined);
      const results = response.results.map((response) => READ_RESULT.read(new ByteReader(response)));
      this.#checker.read(this.#client.id, minIndex, response.appliedIndex, query, results);
      for (const { key, version } of results.flatMap(({ entries }) => entries)) {
        this.#versions.set(new TextDecoder().decode(key), version);
      }
      done(response.appliedIndex);
    });
  }

  // ---------------------------------------------------------------------------------------------- watching

  readonly #isWatched = ({ database, key }: ModelChange): boolean =>
    database === this.#database && key >= encoder.encode(FIRST_KEY).toHex() &&
    key < encoder.encode(LAST_KEY).toHex();

  /** Starts a new watch, after a read that supplies the version to watch from. */
  #readToWatch(): void {
    this.#read(this.#randomRanges(), (index) => {
      if (index === undefined) return this.#later(() => this.#readToWatch());
      this.#watch = new WatchChecker(this.#checker, this.#client.id, this.#isWatched, index);
      this.#openWatch(this.#watch);
    });
  }

  /** Watches on a random node. Switches nodes when the watch ends or times out, and sometimes at random. */
  #openWatch(watch: WatchChecker): void {
    const generation = ++this.#watchGeneration;
    const end = () => {
      this.#watchGeneration++;
      connection.close();
    };
    const next = () => {
      if (generation !== this.#watchGeneration) return;
      end();
      this.#later(() => this.#openWatch(watch));
    };
    const { queue, nodes } = this.#world;
    let lastContactMs = queue.nowMs;
    const checkTimeout = () => {
      if (generation !== this.#watchGeneration) return;
      if (queue.nowMs - lastContactMs >= WATCH_TIMEOUT_MS) next();
      else queue.after(WATCH_TIMEOUT_MS / 4, checkTimeout);
    };
    const ranges = [{ from: encoder.encode(FIRST_KEY), before: encoder.encode(LAST_KEY) }];
    const { number, schema } = STORE_QUERIES.watch;
    const query = encodeOperation(number, schema, {
      database: this.#database,
      keys: [],
      ranges,
      afterVersion: watch.progressVersion,
    });
    const node = this.#random.pick(nodes);
    const connection = this.#world.watch(this.#client.id, node, query, (response) => {
      if (generation !== this.#watchGeneration) return;
      lastContactMs = queue.nowMs;
      const outcome = this.#handle(watch, response);
      if (outcome === "ended") next();
      if (outcome !== "compacted") return;
      end();
      this.#readToWatch();
    });
    checkTimeout();
    if (this.#random.chance(0.5)) queue.after(this.#random.next() * MAX_WATCH_MS, next);
  }

  #handle(watch: WatchChecker, response: ClientResponse | "refused"): "more" | "ended" | "compacted" {
    if (response === "refused" || response.type !== "SubscribeResponse") return "ended";
    for (const event of response.events) {
      if (!watch.onEvent(WATCH_EVENTS.read(new ByteReader(event)))) return "compacted";
    }
    if (response.progressVersion > 0) watch.onProgress(response.progressVersion);
    return response.done ? "ended" : "more";
  }

  #later(run: () => void): void {
    this.#world.queue.after(RETRY_DELAY_MS * (0.5 + this.#random.next()), run);
  }
}

/** Encodes a store command or query. */
export function encodeOperation<T>(number: number, schema: Schema<T>, fields: T): Uint8Array {
  const writer = new ByteWriter();
  writer.u8(0);
  writer.u8(number);
  schema.write(writer, fields);
  return writer.finish();
}
