/**
 * Runs a serving node's bookkeeping on timers: the check that its files are still in place (`file_watch.ts`), and the
 * checkpoint (`checkpoint.ts`).
 *
 * Neither runs in the replica's disk queues. A commit must not wait for them, a stalled checkpoint must not stop the
 * check, and a `stat` that the kernel answers from its cache must not make a hung disk look alive.
 *
 * @module
 */
import { type CallDisk, type DiskTask, runInBackground } from "./disk_task.ts";
import type { FileSystemError } from "./file_system.ts";

export const FILE_CHECK_INTERVAL_MS = 1_000;
/** These two add up to the five seconds within which a write is either covered by a checkpoint, or warned about. */
export const CHECKPOINT_INTERVAL_MS = 3_000;
const CHECKPOINT_STALL_MS = 2_000;
/** How long a stopping node waits for its last checkpoint. Docker kills it after ten seconds. */
const STOP_TIMEOUT_MS = 5_000;

export type CheckpointEvent =
  /** `reason` is the error, or undefined if it has stalled. */
  | { readonly kind: "checkpointDelayed"; readonly reason: string | undefined }
  | { readonly kind: "checkpointResumed" };

export interface BookkeepingHost {
  readonly platform: {
    readonly callDisk: CallDisk;
    /** Returns a function that cancels the timer. */
    after(delayMs: number, run: () => void): () => void;
  };
  emit(event: CheckpointEvent): void;
  /** The disk has failed. */
  fail(error: unknown): void;
}

interface BookkeepingTasks {
  checkFiles(): DiskTask;
  checkpoint(): DiskTask<FileSystemError | undefined>;
}

export class Bookkeeper {
  readonly #host: BookkeepingHost;
  readonly #fileCheck: RepeatedTask;
  readonly #checkpoint: RepeatedTask;
  #onError: (error: unknown) => void;
  /** Why checkpoints are delayed, as last reported. */
  #delay: FileSystemError["code"] | "stalled" | undefined;

  /** Starts both tasks immediately, so that even a node in a crash loop replaces its checkpoint. */
  constructor(tasks: BookkeepingTasks, host: BookkeepingHost) {
    this.#host = host;
    this.#onError = (error) => host.fail(error);
    const repeat = (intervalMs: number, createTask: () => DiskTask) =>
      new RepeatedTask(host.platform, intervalMs, createTask, (error) => this.#onError(error));
    this.#fileCheck = repeat(FILE_CHECK_INTERVAL_MS, () => tasks.checkFiles());
    this.#checkpoint = repeat(CHECKPOINT_INTERVAL_MS, () => this.#reportDelay(tasks.checkpoint()));
  }

  /** Takes a last checkpoint, and calls `onDone` once, with any I/O error, when that has ended or stalled. */
  stop(onDone: (error: unknown) => void): void {
    let failure: unknown;
    let hasTimedOut = false;
    this.#onError = (error) => failure ??= error;
    const cancelTimeout = this.#host.platform.after(STOP_TIMEOUT_MS, () => {
      hasTimedOut = true;
      onDone(failure);
    });
    this.cancel();
    this.#checkpoint.request();
    this.whenIdle(() => {
      cancelTimeout();
      if (!hasTimedOut) onDone(failure);
    });
  }

  /** Starts no further task. */
  cancel(): void {
    this.#fileCheck.cancel();
    this.#checkpoint.cancel();
  }

  /** After `cancel`, calls `onIdle` as soon as no task is running. */
  whenIdle(onIdle: () => void): void {
    this.#checkpoint.whenIdle(() => this.#fileCheck.whenIdle(onIdle));
  }

  *#reportDelay(checkpoint: DiskTask<FileSystemError | undefined>): DiskTask {
    let hasStalled = false;
    const cancelTimeout = this.#host.platform.after(CHECKPOINT_STALL_MS, () => {
      hasStalled = true;
      if (this.#delay === undefined) this.#setDelay("stalled");
    });
    try {
      const error = yield* checkpoint;
      // A disk that is slow for days must not log two lines for each checkpoint.
      if (error !== undefined || !hasStalled) this.#setDelay(error?.code, error);
    } finally {
      cancelTimeout();
    }
  }

  #setDelay(delay: FileSystemError["code"] | "stalled" | undefined, error?: FileSystemError): void {
    if (delay === this.#delay) return;
    this.#delay = delay;
    this.#host.emit(
      delay === undefined
        ? { kind: "checkpointResumed" }
        : { kind: "checkpointDelayed", reason: error?.message },
    );
  }
}

/** Runs a task now and at a fixed interval. Runs never overlap: one that is due waits for the previous one. */
class RepeatedTask {
  readonly #start: () => void;
  readonly #idleCallbacks: (() => void)[] = [];
  #cancelTimer = () => {};
  #isRunning = false;
  #isDue = false;

  constructor(
    platform: BookkeepingHost["platform"],
    intervalMs: number,
    createTask: () => DiskTask,
    onError: (error: unknown) => void,
  ) {
    this.#start = () =>
      runInBackground(createTask(), platform.callDisk, () => this.#onEnded(), (error) => {
        onError(error);
        this.#onEnded();
      });
    const tick = () => {
      this.#cancelTimer = platform.after(intervalMs, tick);
      this.request();
    };
    tick();
  }

  request(): void {
    this.#isDue = this.#isRunning;
    if (this.#isRunning) return;
    this.#isRunning = true;
    this.#start();
  }

  cancel(): void {
    this.#cancelTimer();
    this.#isDue = false;
  }

  whenIdle(onIdle: () => void): void {
    if (this.#isRunning) this.#idleCallbacks.push(onIdle);
    else onIdle();
  }

  #onEnded(): void {
    this.#isRunning = false;
    if (this.#isDue) return this.request();
    for (const onIdle of this.#idleCallbacks.splice(0)) onIdle();
  }
}
