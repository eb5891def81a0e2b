/**
 * Runs a replica's disk tasks in the background, and delivers their results during a flush.
 *
 * Tasks in one queue run in order, and queues run concurrently. A task starts only after the previous result
 * in its queue was delivered, so a result is never outdated by a later task.
 *
 * @module
 */
import { type CallDisk, type DiskTask, runInBackground } from "../storage/mod.ts";

/**
 * Adds a task to a queue. The task runs between event loop iterations, so only `onDone` may step the Raft
 * core, send or respond. An error that escapes from the task is fatal.
 */
export type DiskQueue = <Result>(task: DiskTask<Result>, onDone?: (result: Result) => void) => void;

export interface DiskOutput {
  readonly callDisk: CallDisk;
  /** Requests a flush, because a disk task has ended. */
  wake(): void;
}

export class DiskTasks {
  /** The queue for the tasks that `DurableStorage` marks as exclusive. */
  readonly exclusive: DiskQueue = this.createQueue(() => this.#exclusiveCallMs = this.#now());
  readonly #now: () => number;
  #exclusiveCallMs = 0;
  #lastCallMs = 0;
  readonly #output: DiskOutput;
  readonly #ended: (() => void)[] = [];
  #count = 0;
  #isStarting = false;
  #draining: { readonly onIdle: (error: unknown) => void; error?: unknown } | undefined;

  constructor(output: DiskOutput, now: () => number = () => 0) {
    this.#output = output;
    this.#now = now;
  }

  /**
   * The time since the exclusive queue last made progress. One task, such as a segment rotation, can take
   * many fsyncs.
   */
  get sinceExclusiveCallMs(): number {
    return this.#now() - this.#exclusiveCallMs;
  }

  /** How long no queue has made progress, or 0 if all are idle. */
  get stalledMs(): number {
    return this.isIdle ? 0 : this.#now() - this.#lastCallMs;
  }

  get isIdle(): boolean {
    return this.#count === 0;
  }

  get hasResults(): boolean {
    return this.#ended.length > 0;
  }

  createQueue(onCall?: () => void): DiskQueue {
    const callDisk: CallDisk = (...args) => {
      this.#lastCallMs = this.#now();
      onCall?.();
      this.#output.callDisk(...args);
    };
    const starts: (() => void)[] = [];
    const end = (deliver: () => void) =>
      this.#onEnded(() => {
        try {
          deliver();
        } finally {
          this.#count--;
          starts.shift();
          this.#start(starts[0]);
        }
      });
    const onError = (error: unknown) =>
      end(() => {
        if (this.#draining === undefined) throw error;
        this.#draining.error ??= error;
      });
    return (task, onDone) => {
      const start = () =>
        runInBackground(task, callDisk, (result) =>
          end(() => {
            if (this.#draining === undefined) onDone?.(result);
          }), onError);
      this.#count++;
      if (starts.push(start) === 1) this.#start(start);
    };
  }

  /**
   * Delivers the results of the tasks that have ended, or throws their error. Returns whether there were any.
   */
  deliverResults(): boolean {
    const { hasResults } = this;
    while (this.hasResults) this.#ended.shift()?.();
    return hasResults;
  }

  /**
   * Lets all queued tasks finish without delivering their results, then calls `onIdle` with the first error,
   * if any.
   */
  drain(onIdle: (error: unknown) => void): void {
    this.#draining = { onIdle };
    this.#continueDraining();
  }

  #start(start: (() => void) | undefined): void {
    this.#isStarting = true;
    start?.();
    this.#isStarting = false;
  }

  #onEnded(deliver: () => void): void {
    this.#ended.push(deliver);
    // A task that ends while it is being started made no disk call. It needs no wake-up, because the current
    // event loop iteration will still deliver its result.
    if (this.#isStarting) return;
    if (this.#draining === undefined) this.#output.wake();
    else this.#continueDraining();
  }

  #continueDraining(): void {
    this.deliverResults();
    if (this.isIdle) this.#draining?.onIdle(this.#draining.error);
  }
}
