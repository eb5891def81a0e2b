/**
 * The steps of a scenario that use all of the store. On the wire these are mere bytes, so each step tells the story what
 * it means. The answers go to the same judges as those of a seeded run.
 *
 * @module
 */
import {
  ByteReader,
  type ClientResponse,
  FEATURE_LEVELS,
  type Mutation,
  NEWS,
  PLAIN_MUTATION,
  READ_ANSWER,
  STORE_COMMANDS,
  STORE_QUESTIONS,
  type StoreCommands,
} from "../../../packraft/mod.ts";
import type { NodeId } from "../../raft/mod.ts";
import type { SimClient } from "../workload/client.ts";
import { encoded } from "../workload/store_client.ts";
import { outcomeOf, WatchJudge } from "../checkers/store_checker.ts";
import { wordsOfOutcome } from "../checkers/store_format.ts";
import { Violation } from "../checkers/violation.ts";
import type { World } from "../world.ts";

const encoder = new TextEncoder();
const ALL_KEYS = { from: new Uint8Array(), before: new Uint8Array() };

interface Steps {
  tell(text: string): void;
  until(what: string, condition: () => boolean): void;
}

export function setting(key: string, value: string, more: Partial<Mutation> = {}): Mutation {
  return { ...PLAIN_MUTATION, kind: "set", key: encoder.encode(key), value: encoder.encode(value), ...more };
}

/** What has come of a watch so far. */
export interface BegunWatch {
  responseCount: number;
  /** The code of the error that ended it, or "refused" if its connection broke. */
  endedWith: string | undefined;
}

function watchOfAll(afterVersion: number): Uint8Array {
  const { number, schema } = STORE_QUESTIONS.watch;
  return encoded(number, schema, { space: "", keys: [], ranges: [ALL_KEYS], afterVersion });
}

export class StageStore {
  readonly #world: World;
  readonly #client: SimClient;
  readonly #steps: Steps;

  constructor(world: World, client: SimClient, steps: Steps) {
    this.#world = world;
    this.#client = client;
    this.#steps = steps;
  }

  /** Has a command carried out, and returns the index of its entry. `what` is the command in words. */
  submit<Name extends keyof StoreCommands>(what: string, name: Name, fields: StoreCommands[Name]): number {
    const { number, schema } = STORE_COMMANDS[name];
    const judge = this.#world.checker.store;
    const seenBefore = judge.answeredUpTo;
    const { index, result } = this.#ask(
      what,
      "SubmitResponse",
      (done) => this.#client.submit(encoded(number, schema, fields), done),
    );
    this.#tell(`is answered at entry ${index}: ${wordsOfOutcome(outcomeOf(result))}`);
    judge.wrote(this.#client.id, seenBefore, index, result);
    return index;
  }

  /** Changes keys together, if those in `versions` are still at these. */
  atomic(what: string, mutations: Mutation[], versions: Record<string, number> = {}): number {
    const checks = Object.entries(versions).map(([key, version]) => ({ key: encoder.encode(key), version }));
    return this.submit(what, "atomic", { space: "", checks, mutations });
  }

  /** Reads all pairs, for the judge to compare with what should be there. */
  read(): void {
    const { number, schema } = STORE_QUESTIONS.read;
    const question = {
      space: "",
      ranges: [{ ...ALL_KEYS, limit: 0, reverse: false, select: "pairs" }],
    } as const;
    const judge = this.#world.checker.store;
    const seenBefore = judge.answeredUpTo;
    const { appliedIndex, answers } = this.#ask(
      "read all pairs",
      "QueryResponse",
      (done) => this.#client.query(encoded(number, schema, question), done),
    );
    const read = answers.map((answer) => READ_ANSWER.read(new ByteReader(answer)));
    judge.read(this.#client.id, seenBefore, appliedIndex, question, read);
  }

  /** Watches all keys at a node, until it has told of the entry `upTo`. */
  watch({ at, after, upTo }: { readonly at: NodeId; readonly after: number; readonly upTo: number }): void {
    const judge = new WatchJudge(this.#world.checker.store, this.#client.id, () => true, after);
    this.#tell(`asks node ${at} for all changes after entry ${after}`);
    const ear = this.#world.hear(this.#client.id, at, watchOfAll(after), (response) => {
      if (response === "refused" || response.type !== "SubscribeResponse") return;
      for (const news of response.news) judge.told(NEWS.read(new ByteReader(news)));
      if (response.toldUpTo > 0) judge.toldAllUpTo(response.toldUpTo);
    });
    this.#steps.until(`node ${at} tells of entry ${upTo}`, () => judge.toldUpTo >= upTo);
    ear.close();
  }

  /** Watches all keys at a node from now on, and lets no time pass. */
  beginWatch({ at }: { readonly at: NodeId }): BegunWatch {
    const watch: BegunWatch = { responseCount: 0, endedWith: undefined };
    this.#tell(`asks node ${at} for all changes from now on`);
    this.#world.hear(this.#client.id, at, watchOfAll(0), (response) => {
      if (response === "refused") return void (watch.endedWith ??= response);
      watch.responseCount++;
      if (response.type === "ErrorResponse") watch.endedWith = response.code;
    });
    return watch;
  }

  /** How much time has passed, as the store of a node was told. */
  elapsedMs(node: NodeId): number {
    return this.#world.machine(node).replica?.store.time.elapsedMs ?? 0;
  }

  /** The state of a node goes wrong in its memory, from the next entry on and until it is made anew. */
  spoil(node: NodeId): void {
    this.#world.checker.wrongStates.spoil(node, this.#world.machine(node).view()?.lastApplied ?? 0);
    this.#steps.tell(`the state of node ${node} goes wrong`);
  }

  isWrong(node: NodeId): boolean {
    return this.#world.checker.wrongStates.has(node);
  }

  /** Starts a node again, with a store that knows what `version` brings. */
  upgrade(node: NodeId, version: string): void {
    const machine = this.#world.machine(node);
    machine.kill();
    machine.levels = [...FEATURE_LEVELS, version];
    this.#steps.tell(`node ${node} is upgraded to version ${version}`);
    machine.start();
  }

  /** How many pairs a node has. It sends all of them, in as many pages as it takes. */
  countPairs({ at }: { readonly at: NodeId }): number {
    let [count, isWhole] = [0, false];
    this.#world.ask(0, at, { type: "DataRequest", mode: "leader" }, (answer) => {
      if (answer === "refused" || answer.type !== "DataResponse") return;
      count += answer.pairs.length;
      isWhole = !answer.more;
    });
    this.#steps.until(`node ${at} has sent all pairs`, () => isWhole);
    return count;
  }

  #ask<Type extends ClientResponse["type"]>(
    what: string,
    type: Type,
    begin: (done: (outcome: ClientResponse | "unknown") => void) => void,
  ): Extract<ClientResponse, { type: Type }> {
    const outcomes: (ClientResponse | "unknown")[] = [];
    this.#tell(`asks to ${what}`);
    begin((outcome) => outcomes.push(outcome));
    this.#steps.until(what, () => outcomes.length > 0);
    const [answer = "unknown"] = outcomes;
    if (answer !== "unknown" && answer.type === type) {
      return answer as Extract<ClientResponse, { type: Type }>;
    }
    throw new Violation("expectation", `a client asks to ${what}, and gives up without an answer`);
  }

  #tell(text: string): void {
    this.#steps.tell(`client ${this.#client.id} ${text}`);
  }
}
