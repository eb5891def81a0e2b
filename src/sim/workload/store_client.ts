/**
 * A simulated client of the whole store: it changes several keys together, if they are as it saw them, reads ranges, holds a
 * lease, and watches, from one node after the other. All that it is told is judged at once.
 *
 * @module
 */
import {
  type Atomic,
  ByteReader,
  ByteWriter,
  type ClientResponse,
  type Mutation,
  NEWS,
  PLAIN_MUTATION,
  type Range,
  READ_ANSWER,
  type Schema,
  STORE_COMMANDS,
  STORE_QUESTIONS,
  type StoreCommands,
} from "../../../packraft/mod.ts";
import type { NodeId } from "../../raft/mod.ts";
import type { ClientWorld, SimClient } from "./client.ts";
import { BEGINNING_MS, type Random, WRONG_BY_MS } from "../../platform/virtual/mod.ts";
import { type StoreJudge, WatchJudge } from "../checkers/store_checker.ts";
import type { ModelChange } from "../checkers/store_model.ts";

/** Few, so that clients meet; and none that the registers of other clients have. */
const KEYS = ["s0", "s1", "s2", "s3"];
const SPACES = ["", "db"];
const FIRST_KEY = "s", LAST_KEY = "t";
/** How long a client hears one node, at most. */
const WATCHED_FOR_MS = 5_000;
/** A node says something at least this often; otherwise it is gone. */
const SILENCE_MS = 6_000;
const PAUSE_MS = 100;

const encoder = new TextEncoder();
/** What such a client needs of its world, beside what any does. */
export interface StoreWorld extends ClientWorld {
  /** Asks a node to tell what happens. `told` is given `"refused"` when nothing more will come. */
  hear(
    client: number,
    node: NodeId,
    question: Uint8Array,
    told: (response: ClientResponse | "refused") => void,
  ): { close(): void };
}

export class StoreClient {
  readonly #world: StoreWorld;
  readonly #judge: StoreJudge;
  readonly #client: SimClient;
  readonly #random: Random;
  readonly #thinkMs: number;
  readonly #space: string;
  /** The versions that it saw last. */
  readonly #versions = new Map<string, number>();
  #lease = 0;
  #watch: WatchJudge | undefined;
  /** Counts the nodes at which it has watched, so that it can ignore what an earlier one says. */
  #hearing = 0;
  #isBusy = false;
  #isStopped = false;

  constructor(world: StoreWorld, judge: StoreJudge, client: SimClient, random: Random, thinkMs: number) {
    this.#world = world;
    this.#judge = judge;
    this.#client = client;
    this.#random = random;
    this.#thinkMs = thinkMs;
    this.#space = random.pick(SPACES);
  }

  /** Goes on until stopped. Its watch goes on for ever. */
  start(): void {
    this.#think();
    this.#readToWatch();
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Whether it has been told all that happened to what it watches. */
  get isUpToDate(): boolean {
    const watch = this.#watch;
    return watch !== undefined && this.#judge.nextChange(watch.toldUpTo, this.#isWatched) === undefined;
  }

  #think(): void {
    this.#world.queue.after(-Math.log(1 - this.#random.next()) * this.#thinkMs, () => {
      if (this.#isStopped) return;
      if (!this.#isBusy) this.#beginAny();
      this.#think();
    });
  }

  #beginAny(): void {
    const dice = this.#random.next();
    if (dice < 0.5) this.#submit("atomic", this.#anyAtomic());
    else if (dice < 0.8) this.#read(this.#anyRanges());
    else if (this.#lease === 0) {
      const ttlMs = Math.ceil(this.#random.between(200, 5_000));
      this.#submit("grantLease", { ttlMs }, (index) => this.#lease = index);
    } else if (dice < 0.95) this.#submit("renewLease", { lease: this.#lease });
    else {
      this.#submit("endLease", { lease: this.#lease });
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
    const seenBefore = this.#judge.answeredUpTo;
    this.#isBusy = true;
    this.#client.submit(encoded(number, schema, fields), (response) => {
      this.#isBusy = false;
      if (response === "unknown" || response.type !== "SubmitResponse") return;
      this.#judge.wrote(this.#client.id, seenBefore, response.index, response.result);
      done(response.index);
    });
  }

  #anyAtomic(): Atomic {
    const key = this.#random.pick(KEYS);
    const checks = this.#random.chance(0.6)
      ? [{ key: encoder.encode(key), version: this.#versions.get(key) ?? 0 }]
      : [];
    const mutations = Array.from({ length: 1 + this.#random.below(3) }, () => this.#anyMutation());
    return { space: this.#space, checks, mutations };
  }

  #anyMutation(): Mutation {
    const key = encoder.encode(this.#random.pick(KEYS));
    const dice = this.#random.next();
    if (dice < 0.1) return { ...PLAIN_MUTATION, kind: "delete", key };
    if (dice < 0.15) {
      return { ...PLAIN_MUTATION, kind: "deleteRange", key, before: encoder.encode(LAST_KEY) };
    }
    if (dice < 0.2) return { ...PLAIN_MUTATION, kind: "setVersionstamped", key, ttlMs: 1_000 };
    const value = Uint8Array.of(this.#random.below(256), 0, 0, 0, 0, 0, 0, 0);
    const kind = this.#random.pick(["set", "set", "sum", "max"] as const);
    // Now and then it sets a value that is not a number. An atomic that calculates with it is refused whole.
    const encoding = kind !== "set" || this.#random.chance(0.9) ? "u64" : "bytes";
    return { ...PLAIN_MUTATION, kind, key, value, encoding, ...this.#anyEnd() };
  }

  #anyEnd(): Partial<Mutation> {
    const dice = this.#random.next();
    if (dice < 0.2) return { ttlMs: Math.ceil(this.#random.between(100, 5_000)) };
    // Within the error of the simulated clocks, so that clock steps cross the deadline in both directions.
    if (dice > 0.85) {
      return { expiresAtMs: BEGINNING_MS + Math.ceil(this.#random.between(-WRONG_BY_MS, WRONG_BY_MS)) };
    }
    return dice < 0.4 ? { lease: this.#lease } : {};
  }

  #anyRanges(): Range[] {
    return Array.from({ length: 1 + this.#random.below(2) }, () => ({
      from: encoder.encode(this.#random.pick([FIRST_KEY, ...KEYS])),
      before: encoder.encode(LAST_KEY),
      limit: this.#random.below(4),
      reverse: this.#random.chance(0.5),
      select: this.#random.pick(["pairs", "pairs", "keys", "count"] as const),
    }));
  }

  #read(ranges: readonly Range[], done: (index: number | undefined) => void = () => {}): void {
    const question = { space: this.#space, ranges };
    const { number, schema } = STORE_QUESTIONS.read;
    const seenBefore = this.#judge.answeredUpTo;
    this.#isBusy = true;
    this.#client.query(encoded(number, schema, question), (response) => {
      this.#isBusy = false;
      if (response === "unknown" || response.type !== "QueryResponse") return done(undefined);
      const answers = response.answers.map((answer) => READ_ANSWER.read(new ByteReader(answer)));
      this.#judge.read(this.#client.id, seenBefore, response.appliedIndex, question, answers);
      for (const { key, version } of answers.flatMap(({ pairs }) => pairs)) {
        this.#versions.set(new TextDecoder().decode(key), version);
      }
      done(response.appliedIndex);
    });
  }

  // ---------------------------------------------------------------------------------------------- watching

  readonly #isWatched = ({ space, key }: ModelChange): boolean =>
    space === this.#space && key >= encoder.encode(FIRST_KEY).toHex() &&
    key < encoder.encode(LAST_KEY).toHex();

  /** Reads first, to learn where the watch has to begin. */
  #readToWatch(): void {
    this.#read(this.#anyRanges(), (index) => {
      if (index === undefined) return this.#later(() => this.#readToWatch());
      this.#watch = new WatchJudge(this.#judge, this.#client.id, this.#isWatched, index);
      this.#hear(this.#watch);
    });
  }

  /** Asks a node to tell what happens, until it ends or falls silent, or just for a while. */
  #hear(watch: WatchJudge): void {
    const hearing = ++this.#hearing;
    const end = () => {
      this.#hearing++;
      ear.close();
    };
    const next = () => {
      if (hearing !== this.#hearing) return;
      end();
      this.#later(() => this.#hear(watch));
    };
    const { queue, nodes } = this.#world;
    let heardMs = queue.nowMs;
    const listen = () => {
      if (hearing !== this.#hearing) return;
      if (queue.nowMs - heardMs >= SILENCE_MS) next();
      else queue.after(SILENCE_MS / 4, listen);
    };
    const ranges = [{ from: encoder.encode(FIRST_KEY), before: encoder.encode(LAST_KEY) }];
    const { number, schema } = STORE_QUESTIONS.watch;
    const question = encoded(number, schema, {
      space: this.#space,
      keys: [],
      ranges,
      afterVersion: watch.toldUpTo,
    });
    const node = this.#random.pick(nodes);
    const ear = this.#world.hear(this.#client.id, node, question, (response) => {
      if (hearing !== this.#hearing) return;
      heardMs = queue.nowMs;
      const outcome = this.#handle(watch, response);
      if (outcome === "over") next();
      if (outcome !== "gone") return;
      end();
      this.#readToWatch();
    });
    listen();
    if (this.#random.chance(0.5)) queue.after(this.#random.next() * WATCHED_FOR_MS, next);
  }

  #handle(watch: WatchJudge, response: ClientResponse | "refused"): "more" | "over" | "gone" {
    if (response === "refused" || response.type !== "SubscribeResponse") return "over";
    for (const news of response.news) {
      if (!watch.told(NEWS.read(new ByteReader(news)))) return "gone";
    }
    if (response.toldUpTo > 0) watch.toldAllUpTo(response.toldUpTo);
    return response.isOver ? "over" : "more";
  }

  #later(run: () => void): void {
    this.#world.queue.after(PAUSE_MS * (0.5 + this.#random.next()), run);
  }
}

/** A command or question of the store: what it is, and its fields. */
export function encoded<T>(number: number, schema: Schema<T>, fields: T): Uint8Array {
  const writer = new ByteWriter();
  writer.u8(0);
  writer.u8(number);
  schema.write(writer, fields);
  return writer.finish();
}
