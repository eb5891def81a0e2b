/**
 * Checks the order, the limits and the deduplication of one queue after every log entry.
 *
 * It takes each job's controls and the queue's settings from the log, and asks the store only which state
 * each job is in. A store that misreads or forgets a control is therefore caught.
 *
 * @module
 */
import {
  type Atomic,
  ATOMIC_RESULT,
  ByteReader,
  ByteWriter,
  type ConfigureQueue,
  type Consume,
  decodeQueueMessage,
  decodeTimestamp,
  DELIVERIES,
  DUPLICATES,
  type Entry,
  KEY_VALUE_PAIR,
  MAX_PRIORITY,
  type MessageId,
  QUEUE_RESULT,
  STORE_COMMANDS,
  STORE_QUERIES,
  SUSPECT_LAPSES,
} from "../../packraft/mod.ts";
import { QueueKeys, type QueueState, toQueueState } from "../../src/encodings/mod.ts";
import { checkQuotaResult, type Store } from "../../src/kv/mod.ts";
import { LoggedCommand, type WriteResult } from "../../src/state_machine/mod.ts";
import { Violation } from "./violation.ts";

/** The name of the queue that is checked. */
export const CHECKED_QUEUE = "ordered";
const KEYS = new QueueKeys("", new TextEncoder().encode(CHECKED_QUEUE));

interface Job {
  readonly id: MessageId;
  /** In hex, like the deduplication id. Empty for none. */
  readonly group: string;
  readonly priority: number;
  readonly until: "started" | "finished";
  /** Empty once the job has freed it. */
  deduplicationId: string;
  state: QueueState;
  /** The version of its claim, or 0 if it is not claimed. */
  claim: number;
  isSuspect: boolean;
  /** When it first became ready: the log index, and a fraction for its position in a transaction. */
  joinedAt: number;
}

export class QueueChecker {
  /** How often the rarer cases have happened, to show that a run has exercised them. */
  readonly counts = { starts: 0, duplicates: 0, heldByLimit: 0, heldByGroup: 0 };
  #jobs: Job[] = [];
  readonly #settings = {
    isPaused: 0,
    concurrency: 0,
    groupConcurrency: 0,
    rateMax: 0,
    rateWindowMs: 0,
    failedRetentionMs: 0,
  };
  /** The elapsed time of each start since the rate limit was last changed. */
  #startsMs: number[] = [];
  #index = 0;
  #elapsedMs = 0;

  /** Called whenever a node has applied an entry. Only the first node to do so is checked. */
  onApplied(entry: Entry, result: WriteResult | undefined, store: Store): void {
    if (entry.index <= this.#index) return;
    this.#index = entry.index;
    this.#elapsedMs += (entry.headers && decodeTimestamp(entry.headers))?.passedMs ?? 0;
    const started = this.#observe(store);
    for (const job of started) this.#checkStart(job);
    if (result?.kind !== "done" || result.index !== entry.index) return;
    const { command } = new LoggedCommand(entry);
    const { atomic, configureQueue, consume } = STORE_COMMANDS;
    if (command[0] !== 0 || checkQuotaResult(result.result) !== undefined) return;
    const [fields, outcome] = [new ByteReader(command, 2), new ByteReader(result.result)];
    if (command[1] === atomic.number) this.#onAtomic(atomic.schema.read(fields), outcome);
    if (command[1] === configureQueue.number) this.#onConfigure(configureQueue.schema.read(fields));
    if (command[1] === consume.number) this.#checkClaim(consume.schema.read(fields), outcome, started);
  }

  /** Updates each job's state, and returns the jobs that have started. */
  #observe(store: Store): Job[] {
    const started: Job[] = [];
    this.#jobs = this.#jobs.filter((job) => {
      const found = findMessage(store, job.id);
      if (found === undefined) return false;
      if (found.claim !== 0 && found.claim !== job.claim) started.push(job);
      Object.assign(job, found);
      if (job.state !== "delayed") job.joinedAt = Math.min(job.joinedAt, this.#index);
      if (job.state === "failed" || (job.claim > 0 && job.until === "started")) job.deduplicationId = "";
      return true;
    });
    // Latest first, so that a job that has overtaken another is reported as such.
    return started.reverse();
  }

  get #groupConcurrency(): number {
    return this.#settings.groupConcurrency || 1;
  }

  #checkStart(job: Job): void {
    const { isPaused, concurrency, rateMax, rateWindowMs } = this.#settings;
    const fail = (invariant: "queue-order" | "queue-limits", problem: string): never => {
      throw new Violation(invariant, `entry ${this.#index} started job ${formatId(job.id)}, ${problem}`);
    };
    this.counts.starts++;
    this.#startsMs = [
      ...this.#startsMs.filter((atMs) => atMs > this.#elapsedMs - rateWindowMs),
      this.#elapsedMs,
    ];
    if (isPaused) fail("queue-limits", "but the queue is paused");
    if (rateMax > 0 && this.#startsMs.length > rateMax) {
      fail("queue-limits", `more than ${rateMax} in ${rateWindowMs} ms`);
    }
    if (concurrency > 0 && countClaimed(this.#jobs) > concurrency) {
      fail("queue-limits", `more than ${concurrency} at a time`);
    }
    if (job.group === "") return;
    const group = this.#jobs.filter(({ group }) => group === job.group);
    // A late extension of a lapsed claim continues a job that has started in its turn.
    const isExtension = job.claim !== this.#index;
    const ahead = group.find(({ joinedAt, state }) =>
      joinedAt < job.joinedAt && (this.#groupConcurrency === 1 || state === "ready")
    );
    if (ahead !== undefined && !isExtension) {
      fail("queue-order", `before the ${ahead.state} job ${formatId(ahead.id)} of its group`);
    }
    if (countClaimed(group) > this.#groupConcurrency) {
      fail("queue-limits", `more than ${this.#groupConcurrency} of its group at a time`);
    }
  }

  /**
   * Checks that a claim has left no job that could start, and has passed over none with a higher priority.
   */
  #checkClaim(command: Consume, outcome: ByteReader, started: readonly Job[]): void {
    if (!isChecked(command) || command.limit === 0 || ATOMIC_RESULT.read(outcome).status !== "done") return;
    const { count, suspects, hasSuspects } = QUEUE_RESULT.read(outcome);
    const { isPaused, concurrency, rateMax } = this.#settings;
    const ready = this.#jobs.filter(({ state }) => state === "ready");
    // Suspects run alone, whatever their priority.
    if (hasSuspects || suspects.length > 0 || ready.some(({ isSuspect }) => isSuspect)) return;
    const startable = ready.filter((job) => this.#canStart(job));
    if (startable.length < ready.length) this.counts.heldByGroup++;
    for (const job of startable) {
      // With a higher limit, this job may have come to the front of its group with the claim's last start.
      if (started.some(({ group }) => group !== "" && group === job.group)) continue;
      const lower = started.find(({ priority, claim }) => priority < job.priority && claim === this.#index);
      if (lower === undefined) continue;
      throw new Violation(
        "queue-order",
        `entry ${this.#index} started job ${formatId(lower.id)} before ${
          formatId(job.id)
        }, whose priority is higher`,
      );
    }
    if (count === command.limit || startable[0] === undefined) return;
    if (isPaused || rateMax > 0 || (concurrency > 0 && countClaimed(this.#jobs) >= concurrency)) {
      return void this.counts.heldByLimit++;
    }
    throw new Violation(
      "queue-order",
      `entry ${this.#index} left job ${formatId(startable[0].id)}, which could start`,
    );
  }

  /** Whether a ready job's group certainly lets it start. */
  #canStart(job: Job): boolean {
    const others = this.#jobs.filter((other) =>
      job.group !== "" && other.group === job.group && other !== job
    );
    if (others.some(({ state, joinedAt }) => state === "ready" && joinedAt <= job.joinedAt)) return false;
    if (this.#groupConcurrency > 1) return countClaimed(others) < this.#groupConcurrency;
    return others.every(({ state, joinedAt }) => state === "ready" || joinedAt === Infinity);
  }

  #onConfigure(command: ConfigureQueue): void {
    if (!isChecked(command)) return;
    for (const { name, value } of command.changes) Object.assign(this.#settings, { [name]: value });
    if (command.changes.some(({ name }) => name === "rateMax")) this.#startsMs = [];
  }

  #onAtomic({ database, mutations }: Atomic, outcome: ByteReader): void {
    if (ATOMIC_RESULT.read(outcome).status !== "done") return;
    const duplicates = outcome.remaining > 0 ? DUPLICATES.read(outcome) : [];
    for (
      const [position, { key, value, ttlMs }] of mutations.filter(({ kind }) => kind === "enqueue").entries()
    ) {
      if (!isChecked({ database, queue: key })) continue;
      const controls = decodeQueueMessage(value)?.controls;
      const deduplicationId = controls?.deduplicationId.toHex() ?? "";
      const holder = this.#jobs.find((job) =>
        deduplicationId !== "" && job.deduplicationId === deduplicationId
      );
      const [expected, actual] = [holder, duplicates.find((each) => each.position === position)]
        .map((job) => job === undefined ? "new" : `a duplicate of ${formatId(job.id)}`);
      if (actual !== expected) {
        throw new Violation(
          "queue-deduplication",
          `enqueue ${position} of entry ${this.#index} was ${actual}, but is ${expected}`,
        );
      }
      if (holder !== undefined) {
        this.counts.duplicates++;
        continue;
      }
      this.#jobs.push({
        id: { version: this.#index, position },
        group: controls?.group.toHex() ?? "",
        priority: MAX_PRIORITY - (controls?.rank ?? MAX_PRIORITY),
        until: controls?.until ?? "finished",
        deduplicationId,
        state: ttlMs > 0 ? "delayed" : "ready",
        claim: 0,
        isSuspect: false,
        // After the delayed jobs that became due at this entry.
        joinedAt: ttlMs > 0 ? Infinity : this.#index + (position + 1) / (mutations.length + 1),
      });
    }
  }
}

function isChecked({ database, queue }: Pick<Consume, "database" | "queue">): boolean {
  return database === KEYS.database && queue.toHex() === KEYS.queue.toHex();
}

/** Looks up a message of the checked queue. */
export function findMessage(
  store: Store,
  id: MessageId,
): Pick<Job, "state" | "claim" | "isSuspect"> | undefined {
  const { number, schema } = STORE_QUERIES.queueMessage;
  const query = new ByteWriter(64);
  query.raw(Uint8Array.of(0, number));
  schema.write(query, { database: KEYS.database, queue: KEYS.queue, id });
  const [found] = store.machine.query(query.finish());
  if (found === undefined) return undefined;
  const { key, value } = KEY_VALUE_PAIR.read(new ByteReader(found));
  const { section, order } = KEYS.parseLocation(key)!;
  const isSuspect = DELIVERIES.read(new ByteReader(value)).lapsedClaims.length >= SUSPECT_LAPSES;
  return { state: toQueueState(section), claim: section === "claimed" ? order : 0, isSuspect };
}

function countClaimed(jobs: readonly Job[]): number {
  return jobs.filter(({ claim }) => claim > 0).length;
}

function formatId({ version, position }: MessageId): string {
  return `${version}/${position}`;
}
