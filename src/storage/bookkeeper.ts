/**
 * Runs a serving node's bookkeeping on timers: the check that its files are still in place (`file_watch.ts`),
 * and the checkpoint (`checkpoint.ts`).
 *
 * Neither runs in the replica's disk queues. A commit must not wait for them, a stalled checkpoint must not
 * stop the check, and a `stat` that the kernel serves from its cache must not make a hung disk look alive.
 *
 * @module
 */
import { type CallDisk, type DiskTask, runInBackground } from "./disk_task.ts";
import type { FileSystemError } from "./file_system.ts";

export const FILE_CHECK_INTERVAL_MS = 1_000;
/**
 * How often a running node records how far its log is durable. This interval and `CHECKPOINT_STALL_MS` add up
 * to the five seconds within which a write is either covered by a checkpoint, or warned about.
 */
export const CHECKPOINT_INTERVAL_MS = 3_000;
const CHECKPOINT_STALL_MS = 2_000;
/**
 * How long a stopping node waits for its last checkpoint. Docker kills a stopping container after ten
 * seconds.
 */
const STOP_TIMEOUT_MS = 5_000;

export type CheckpointEvent =
  /**
   * A checkpoint has failed or is taking too long. `reason` is the error message, or undefined in the latter
   * case.
   */
  | { readonly kind: "checkpointDelayed"; readonly reason: string | undefined }
  | { readonly kind: "checkpointResumed" };

export interface BookkeepingHost {
  readonly platform: {
    readonly callDisk: CallDisk;
    /** Returns a function that cancels the timer. */
    after(delayMs: number, run: () => void): () => void;
  };
  emit(event: CheckpointEvent): void;
  /** Called with the error when a bookkeeping task finds that the disk has failed. */
  fail(error: unknown): void;
}

interface BookkeepingTasks {
  checkFiles(): DiskTask;
  checkpoint(): DiskTask<FileSystemError | undefined>;
}

export class Bookkeeper {
  readonly #host: BookkeepingHost;
  readonly #tasks: BackgroundTask[] = [];
  readonly #checkpoint: BackgroundTask;
  #onError: (error: unknown) => void;
  /** Why checkpoints are delayed, as last reported. */
  #delay: FileSystemError["code"] | "stalled" | undefined;

  /**
   * Starts the periodic file check and checkpoint. Both also run immediately, so that even a node in a crash
   * loop replaces its checkpoint.
   */
  constructor(tasks: BookkeepingTasks, host: BookkeepingHost) {
    this.#host = host;
    this.#onError = (error) => host.fail(error);
    this.#addTask(() => tasks.checkFiles()).repeat(FILE_CHECK_INTERVAL_MS);
    this.#checkpoint = this.#addTask(() => this.#reportDelay(tasks.checkpoint()));
    this.#checkpoint.repeat(CHECKPOINT_INTERVAL_MS);
  }

  get callDisk(): CallDisk {
    return this.#host.platform.callDisk;
  }

  /**
   * Cancels the timers, takes a last checkpoint, and runs `lastTask` concurrently. Calls `onDone` once, with
   * any I/O error, when all tasks have ended or after `STOP_TIMEOUT_MS`.
   */
  stop(lastTask: DiskTask, onDone: (error: unknown) => void): void {
    let failure: unknown;
    let hasTimedOut = false;
    this.#onError = (error) => failure ??= error;
    const cancelTimeout = this.#host.platform.after(STOP_TIMEOUT_MS, () => {
      hasTimedOut = true;
      if (this.#delay === undefined) this.#setDelay("stalled");
      onDone(failure);
    });
    this.cancel();
    this.#addTask(() => lastTask).request();
    this.#checkpoint.request();
    this.whenIdle(() => {
      cancelTimeout();
      if (!hasTimedOut) onDone(failure);
    });
  }

  /** Starts no further task. */
  cancel(): void {
    for (const task of this.#tasks) task.cancel();
  }

  /** After `cancel`, calls `onIdle` as soon as no task is running. */
  whenIdle(onIdle: () => void): void {
    let busyCount = this.#tasks.length;
    for (const task of this.#tasks) {
      task.whenIdle(() => {
        if (--busyCount === 0) onIdle();
      });
    }
  }

  #addTask(createTask: () => DiskTask): BackgroundTask {
    const task = new BackgroundTask(this.#host.platform, createTask, (error) => this.#onError(error));
    this.#tasks.push(task);
    return task;
  }

  *#reportDelay(checkpoint: DiskTask<FileSystemError | undefined>): DiskTask {
    let hasStalled = false;
    const cancelTimeout = this.#host.platform.after(CHECKPOINT_STALL_MS, () => {
      hasStalled = true;
      if (this.#delay === undefined) this.#setDelay("stalled");
    });
    try {
      const error = yield* checkpoint;
      // Clear the delay only after a checkpoint that did not stall. Otherwise a disk that is slow for days
      // would log "delayed" and "resumed" for every checkpoint.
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

/** Runs a task on request or on a timer. Runs never overlap: one that is due waits for the previous one. */
class BackgroundTask {
  readonly #platform: BookkeepingHost["platform"];
  readonly #start: () => void;
  readonly #idleCallbacks: (() => void)[] = [];
  #cancelTimer = () => {};
  #isRunning = false;
  #isDue = false;

  constructor(
    platform: BookkeepingHost["platform"],
    createTask: () => DiskTask,
    onError: (error: unknown) => void,
  ) {
    this.#platform = platform;
    this.#start = () =>
      runInBackground(createTask(), platform.callDisk, () => this.#onEnded(), (error) => {
        onError(error);
        this.#onEnded();
      });
  }

  /** Runs it now, and then at this interval. */
  repeat(intervalMs: number): void {
    this.#cancelTimer = this.#platform.after(intervalMs, () => this.repeat(intervalMs));
    this.request();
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
