/**
 * A queue on one state machine, whose time and expiry the test controls.
 *
 * @module
 */
import {
  type ClaimUpdate,
  QUEUE_DATABASE,
  type StoreCommands,
  type StoreQueries,
} from "../../../packraft/mod.ts";
import {
  createEnqueue,
  createQueueCalls,
  encodeCommand,
  encodeQuery,
  type EnqueueOptions,
  type JobRecord,
  type QueryResult,
  QuotaExceededError,
  StoreCalls,
  type SubmitResult,
} from "../../../src/calls/mod.ts";
import { decodeTupleKey, type QueueState } from "../../../src/encodings/mod.ts";
import { checkQuotaResult, enableQueueAssertions, KeyValueMachine } from "../../../src/kv/mod.ts";
import { PAUSE, type Principal } from "../../../src/state_machine/mod.ts";
import { bytes } from "./commands.ts";
import { decodeReadResults } from "./store_commands.ts";

enableQueueAssertions();

/** A job that a test has claimed. */
export interface ClaimedJob {
  readonly text: string;
  readonly record: JobRecord;
  /** The version of the command that claimed it. */
  readonly claim: number;
  settle(action: ClaimUpdate["action"], delayMs?: number): Promise<boolean>;
}

export const textPayload = (text: string) => ({ value: bytes(text), encoding: "bytes" } as const);
export const readText = ({ message }: JobRecord) => new TextDecoder().decode(message.value);

/** Only `pass` runs the expiry, so whatever a command leaves to later entries stays undone until then. */
export class DirectQueue extends StoreCalls {
  readonly machine = new KeyValueMachine();
  readonly queue = createQueueCalls(this, "", "jobs");
  /** A second machine that applies the same entries. */
  follower: KeyValueMachine | undefined;
  principal: Principal | undefined;
  index = 0;
  timeMs = 1_000;

  get #context() {
    return { index: ++this.index, digest: 0, timeMs: this.timeMs, elapsedMs: this.timeMs };
  }

  submit<Name extends keyof StoreCommands>(name: Name, fields: StoreCommands[Name]): Promise<SubmitResult> {
    const [command, context] = [encodeCommand(name, fields), { ...this.#context, principal: this.principal }];
    this.follower?.apply(command, context);
    const result = this.machine.apply(command, context);
    const full = checkQuotaResult(result);
    if (full?.type === "ErrorResponse") {
      return Promise.reject(new QuotaExceededError(full.message, full.reason));
    }
    return Promise.resolve({ result, index: this.index });
  }

  query<Name extends keyof StoreQueries>(name: Name, fields: StoreQueries[Name]): Promise<QueryResult> {
    const results = Array.from(
      this.machine.query(encodeQuery(name, fields)),
      (each) => each === PAUSE ? [] : [each.slice()],
    );
    return Promise.resolve({ results: results.flat(), appliedIndex: this.index, ageMs: 0 });
  }

  async *queryStream<Name extends keyof StoreQueries>(name: Name, fields: StoreQueries[Name]) {
    yield await this.query(name, fields);
  }

  /** Applies one entry that only has the time. */
  pass(durationMs: number): void {
    this.timeMs += durationMs;
    const context = this.#context;
    this.follower?.advanceTime(context);
    this.machine.advanceTime(context);
  }

  get hasSweep(): boolean {
    return this.machine.view(QUEUE_DATABASE, this.queue.keys.single("sweep")) !== undefined;
  }

  /** Applies entries until no purge or change of settings has work left. */
  finishSweeps(): void {
    while (this.hasSweep) this.pass(1);
  }

  /** Resolves to the job's id. */
  async add(text: string, options: EnqueueOptions = {}): Promise<string> {
    return (await this.queue.enqueue(createEnqueue("", "jobs", textPayload(text), options))).id;
  }

  /** Enqueues `count` jobs in one transaction. */
  async addEach(count: number, create: (number: number) => [string, EnqueueOptions]): Promise<void> {
    const mutations = Array.from({ length: count }, (_, number) => {
      const [text, options] = create(number);
      return createEnqueue("", "jobs", textPayload(text), options);
    });
    await this.write({ database: "", checks: [], mutations });
  }

  async claim(limit = 1, ttlMs = 3_600_000, acceptsSuspect = false): Promise<ClaimedJob[]> {
    const { version: claim } = await this.queue.consume({ limit, ttlMs, acceptsSuspect });
    return (await this.queue.readClaimed(claim)).map((record) => ({
      text: readText(record),
      record,
      claim,
      settle: (action, delayMs = 0) =>
        this.queue.update({ action, id: record.id, claim, error: "", delayMs }, ttlMs),
    }));
  }

  /** Completes the jobs that can start, one at a time, and resolves to their texts. */
  async drain(maxCount = Infinity): Promise<string> {
    const texts: string[] = [];
    for (let job; texts.length < maxCount && ([job] = await this.claim(), job);) {
      texts.push(job.text);
      await job.settle("acknowledge");
    }
    return texts.join(" ");
  }

  /** Sends only a purge's own command, and not those with which a client speeds up the freeing of space. */
  async purge(state: QueueState | "any", { tenant = "", group = "" } = {}): Promise<void> {
    await this.submit("purge", {
      database: "",
      queue: bytes("jobs"),
      tenant: bytes(tenant),
      group: bytes(group),
      state,
    });
  }

  /** The kinds of keys that the queue has. */
  listParts(): unknown[] {
    return [...new Set(this.listKeys().map((key) => key[2]))];
  }

  /** The keys of all queues. The third part of each is its kind. */
  listKeys(): (readonly unknown[])[] {
    const { machine } = this;
    const range = { from: bytes(""), before: bytes(""), limit: 0, reverse: false, select: "keys" } as const;
    const pages = machine.query(encodeQuery("read", { database: QUEUE_DATABASE, ranges: [range] }));
    const keys = decodeReadResults(pages).flatMap(({ entries }) => entries);
    return keys.map(({ key }) => decodeTupleKey(key));
  }
}
