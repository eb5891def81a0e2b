/**
 * A worker's claims, and the commands that take, renew and settle them. One command is in flight at a time.
 * Each carries the settlements of finished jobs and the renewals that are due, as far as they fit.
 *
 * @module
 */
import type { ClaimUpdate, Consume } from "../../../../packraft/mod.ts";
import {
  type ClaimLostError,
  formatJobId,
  isTransient,
  type JobRecord,
  type QueueCalls,
  type QueueCommandResult,
} from "../../../calls/mod.ts";
import { type ClientPlatform, type Instant, readClocks } from "../../transport/platform.ts";
import { pause } from "../pause.ts";
import type { RetryReporter } from "../retry_reporter.ts";
import type { RpcCalls } from "../rpc_calls.ts";
import { type BatchSize, TICK_MS } from "./batch_size.ts";
import { createUpdate, exceedsOneCommand, selectUpdates, type Update } from "./claim_updates.ts";
import {
  assertInvariant,
  Delivery,
  type DeliveryOwner,
  type NewClaim,
  type Phase,
  type Settlement,
} from "./delivery.ts";

/**
 * The timeout of a worker's command to claim, renew and settle jobs. It is long because a command that has
 * timed out might still claim jobs, and those claims would expire unhandled. Until the timeout, the same
 * command is retried instead, and the cluster deduplicates the retries.
 */
const COMMAND_TIMEOUT_MS = 600_000;
export const RENEWALS_PER_TTL = 3;

/** What the claims need from their worker. */
export interface ClaimsContext<T> {
  readonly queue: QueueCalls<RpcCalls>;
  readonly ttlMs: number;
  readonly reporter: RetryReporter;
  readonly batchSize: BatchSize;
  /** Aborted when the worker has ended. */
  readonly finished: AbortSignal;
  /** Called when a delivery frees its slot or ends. */
  onSettled(): void;
  onResult(result: QueueCommandResult): void;
  /** Handles the error of a renewal. The next one waits for the returned promise. */
  onRenewalError(error: unknown): Promise<void>;
  /** Called for a lost claim, whose job has been aborted. */
  onLost(delivery: Delivery<T>, error: ClaimLostError): void;
  /** Called when the cluster has confirmed that a job has failed for good. */
  onFailed(delivery: Delivery<T>): void;
}

export class Claims<T> implements DeliveryOwner<T> {
  readonly queue: QueueCalls<RpcCalls>;
  readonly platform: ClientPlatform;
  readonly ttlMs: number;
  readonly #context: ClaimsContext<T>;
  /** The deliveries that have not ended. */
  readonly #deliveries = new Set<Delivery<T>>();
  /** The settlements and releases that the cluster has yet to confirm. */
  readonly #updates: Update<T>[] = [];
  /** The deliveries whose renewal for this period the cluster has yet to confirm. */
  #due = new Set<Delivery<T>>();
  /** The result of the last command that claimed jobs, until `receive` has made deliveries of them. */
  #unread: { readonly result: QueueCommandResult; readonly sentAt: Instant } | undefined;
  #renewAtMs = 0;
  #isRenewing = false;
  #inFlight: Promise<unknown> | undefined;

  constructor(context: ClaimsContext<T>) {
    this.#context = context;
    this.queue = context.queue;
    this.platform = context.queue.calls.platform;
    this.ttlMs = context.ttlMs;
  }

  get #nowMs(): number {
    return this.platform.now();
  }

  /** When the claims that a command has made or renewed are due for their next renewal. */
  #findRenewalMs(sentAt: Instant): number {
    return sentAt.monotonicMs + this.ttlMs / RENEWALS_PER_TTL;
  }

  get isRenewalDue(): boolean {
    return this.#nowMs >= this.#renewAtMs;
  }

  get hasUpdates(): boolean {
    return this.#updates.length + this.#due.size > 0;
  }

  /** Whether there are more updates than the next command can carry. */
  get isBacklogged(): boolean {
    return exceedsOneCommand(this.#updates, this.#due.size);
  }

  /** Whether every delivery has ended. */
  get isEmpty(): boolean {
    return this.#deliveries.size === 0;
  }

  get held(): Delivery<T>[] {
    return [...this.#deliveries].filter(({ isHeld }) => isHeld);
  }

  list(phase: Phase): Delivery<T>[] {
    return [...this.#deliveries].filter((delivery) => delivery.phase === phase);
  }

  /** The deliveries that are held or retained, or whose settlement is unconfirmed. */
  get unsettled(): Delivery<T>[] {
    const deliveries = [...this.held, ...this.list("retained")];
    for (const { action, source } of this.#updates) if (source && !isRelease(action)) deliveries.push(source);
    return deliveries;
  }

  /** Resolves when the command in flight has ended. Undefined if there is none. */
  get inFlight(): Promise<unknown> | undefined {
    return this.#inFlight;
  }

  /**
   * Sends a command. None may be in flight. Without `wanted`, it claims nothing, and leaves the idle list
   * alone.
   *
   * @param keepsSettlements whether to renew the claims of failed jobs, instead of sending their settlements
   */
  send(wanted?: Partial<Consume>, keepsSettlements = false): Promise<QueueCommandResult> {
    assertInvariant(this.#inFlight === undefined, "one command is in flight at a time");
    const sending = this.#send(wanted, keepsSettlements);
    const onEnd = () => this.#inFlight = undefined;
    this.#inFlight = sending.then(onEnd, onEnd);
    return sending;
  }

  async #send(wanted: Partial<Consume> | undefined, keepsSettlements: boolean): Promise<QueueCommandResult> {
    const { queue, ttlMs, finished } = this.#context;
    const sentAt = readClocks(this.platform);
    const { isRenewalDue } = this;
    // With no claim left to renew, this command can start the next period early.
    const startsPeriod = isRenewalDue || (this.isEmpty && !this.isBacklogged);
    if (isRenewalDue || this.#due.size > 0) this.#due = this.#listDue(isRenewalDue);
    const { updates, takenCount, postponed } = selectUpdates(this.#updates, this.#due, keepsSettlements);
    const results = updates.some(({ result }) => result)
      ? updates.flatMap(({ result }, position) => result ? [{ position, ...result }] : [])
      : [];
    // Urgent, or claims could lapse while the command waits behind this client's bulk writes.
    const options = { urgent: true, timeoutMs: COMMAND_TIMEOUT_MS, signal: finished };
    const result = await this.#track(queue.consume({ ...wanted, updates, ttlMs, results }, options));
    this.#updates.splice(0, takenCount, ...postponed);
    if (startsPeriod) this.#renewAtMs = this.#findRenewalMs(sentAt);
    for (const [position, { action, source }] of updates.entries()) {
      if (source === undefined) continue;
      this.#due.delete(source);
      if (result.lost.includes(position)) this.#onRejected(source, action);
      else if (action === "extend") source.renewedAt = sentAt;
      else if (source.isFinalFailure(action) && !result.superseded?.includes(position)) {
        this.#context.onFailed(source);
      }
    }
    if (result.count > 0) {
      assertInvariant(this.#unread === undefined, "a claim's jobs are received before more are claimed");
      this.#unread = { result, sentAt };
    }
    this.#context.onResult(result);
    return result;
  }

  /**
   * The deliveries that need a renewal, most urgent first. Handlers start once the first command of a period
   * is confirmed, so that command must renew the unstarted ones.
   */
  #listDue(isNewPeriod: boolean): Set<Delivery<T>> {
    const renewable = new Set(this.unsettled.filter(({ isCompleted }) => !isCompleted));
    const due = isNewPeriod ? [...this.list("unstarted"), ...this.#due, ...renewable] : [...this.#due];
    return new Set(due.filter((delivery) => renewable.has(delivery)));
  }

  /**
   * Renews the claims for as long as there are any, whatever else the worker waits for. It sends nothing
   * while other commands carry the renewals in time.
   */
  async #renew(): Promise<void> {
    const { finished, onRenewalError } = this.#context;
    this.#isRenewing = true;
    while (this.#hasAny() && !finished.aborted) {
      // Always wait for a timer, so that slow renewals leave the worker's other commands a turn.
      const dueInMs = this.#due.size > 0 ? 0 : Math.max(0, this.#renewAtMs - this.#nowMs);
      await pause(this.platform, Math.min(dueInMs, TICK_MS), finished);
      if (this.inFlight !== undefined) await this.inFlight;
      else if ((this.isRenewalDue || this.#due.size > 0) && this.#hasAny() && !finished.aborted) {
        // The jobs that are being read may include a failed job's, whose settlement then needs the new
        // claim.
        await this.send(undefined, this.#unread !== undefined).catch(onRenewalError);
      }
    }
    this.#isRenewing = false;
  }

  readonly #hasAny = (): boolean => !this.isEmpty || this.hasUpdates;

  async #track<Result>(request: Promise<Result>): Promise<Result> {
    const { reporter, finished } = this.#context;
    reporter.waiting("commands");
    try {
      const result = await request;
      reporter.succeeded("commands");
      return result;
    } catch (error) {
      if (isTransient(error) && !finished.aborted) reporter.failed(error, "commands");
      throw error;
    }
  }

  #onRejected(delivery: Delivery<T>, action: ClaimUpdate["action"]): void {
    if (isRelease(action)) return;
    if (action !== "extend") delivery.onSettlementRejected();
    // The jobs that are still being read may include this one, in which case its delivery is resumed.
    else if (this.#unread === undefined) delivery.onRenewalRejected();
  }

  queueUpdate(delivery: Delivery<T>, settlement: Settlement): void {
    this.#updates.push(createUpdate(delivery, settlement));
  }

  wasBlocked(sinceMs: number): boolean {
    return this.#context.batchSize.wasBlocked(sinceMs);
  }

  onChanged(delivery: Delivery<T>): void {
    if (delivery.phase === "ended") this.#deliveries.delete(delivery);
    else this.#deliveries.add(delivery);
    this.#context.onSettled();
  }

  onLost(delivery: Delivery<T>, error: ClaimLostError): void {
    this.#context.onLost(delivery, error);
  }

  /** Returns new deliveries for the jobs that the last command has claimed. */
  async receive(): Promise<Delivery<T>[]> {
    if (this.#unread === undefined) return [];
    const { batchSize, finished } = this.#context;
    const { result: { version, suspects: [suspect], records: carried }, sentAt } = this.#unread;
    const renewAtMs = this.#findRenewalMs(sentAt);
    const startMs = this.#nowMs;
    // The response to the claim command may carry the claimed jobs. Use them only if no renewal is due
    // yet. Otherwise the claim may have expired, so ask the cluster which jobs the claim still holds.
    const records = carried !== undefined && startMs < renewAtMs ? carried : await this.#read(version);
    const receivedMs = this.#nowMs;
    // A renewal in flight does not cover these jobs, and must not move their deadline.
    while (this.inFlight !== undefined) await this.inFlight;
    finished.throwIfAborted();
    this.#unread = undefined;
    this.#renewAtMs = Math.min(this.#renewAtMs, renewAtMs);
    if (suspect !== undefined && records.length === 0) {
      // The claim expired in an outage, before the handler started. Send a release, so that the cluster does
      // not count the expiry as another crash caused by this job.
      this.#updates.push({ action: "release", id: suspect, claim: version, error: "" });
    }
    // Time only the read. A busy cluster delays the claim command too, and smaller batches would add to its
    // load. A slow link still shows if the command's response carried the jobs: they arrive late and are
    // read again, and that read is slow, or returns nothing because the claim has expired.
    batchSize.wasDownloadSlow = receivedMs - startMs > batchSize.slowDownloadMs || records.length === 0;
    const claim = { version, isSuspect: suspect !== undefined, sentAt };
    const deliveries = records.filter((record) => !this.#resumeDelivery(record, claim))
      .map((record) => new Delivery(this, record, claim));
    for (const delivery of deliveries) this.#deliveries.add(delivery);
    void batchSize.watchEventLoop(this.#hasAny, finished);
    if (!this.#isRenewing) void this.#renew();
    return deliveries;
  }

  /**
   * Reads the jobs of a claim, which cannot be renewed before they have arrived. So this gives up on a
   * slow node if another can serve the retry. Otherwise, or while downloads stay slow, it allows as long as
   * for a command, because every retry would start the download again.
   */
  async #read(version: number): Promise<JobRecord[]> {
    const { queue, batchSize, finished } = this.#context;
    const { readFrom, serverCount } = queue.calls.client;
    const mayMove = readFrom === "any" && serverCount > 1 && !batchSize.wasDownloadSlow;
    const options = { timeoutMs: mayMove ? batchSize.slowDownloadMs : COMMAND_TIMEOUT_MS, signal: finished };
    batchSize.wasDownloadSlow = true; // unless the read succeeds in time
    return await this.#track(queue.readClaimed(version, options));
  }

  /**
   * If a newly claimed job is one that this worker is still handling or settling under an expired claim,
   * moves that delivery to the new claim and returns true. A delayed command can claim such a job, whose
   * handler must not run again.
   */
  #resumeDelivery(record: JobRecord, claim: NewClaim): boolean {
    const { id, deliveries: { lapsedClaims } } = record;
    if (lapsedClaims.length === 0) return false;
    const delivery = this.unsettled.find((own) =>
      own.version === lapsedClaims.at(-1) && formatJobId(own.record.id) === formatJobId(id)
    );
    if (delivery === undefined) return false;
    for (const settlement of this.#updates) {
      if (settlement.source === delivery) settlement.claim = claim.version;
    }
    // Release the old claim, so that the cluster does not count its expiry as a crash caused by this job.
    this.#updates.push({ action: "release", id, claim: delivery.version, error: "" });
    delivery.resume(record, claim);
    return true;
  }
}

/**
 * Whether the action is a release, which returns a job to the queue as it was. There is nothing to report if
 * the cluster rejects one.
 */
function isRelease(action: ClaimUpdate["action"]): boolean {
  return action === "release" || action === "releaseToFront";
}
