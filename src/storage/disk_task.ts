/**
 * Storage code that runs with or without blocking.
 *
 * A serving node must never wait for its disk, while startup and offline commands have nothing else to do. To
 * share one implementation, storage operations are generators that yield each file system call: read `yield*`
 * as `await`. {@linkcode runSync} makes the calls directly, and {@linkcode runInBackground} hands them to the
 * platform. Promises would not do, because the simulator must decide when each call completes.
 *
 * @module
 */

/** A call of a method in `file_system.ts` that may wait for the disk. */
export interface DiskCall {
  readonly target: object;
  readonly method: string;
  readonly args: readonly unknown[];
}

/** A sequence of disk calls. It does nothing until it is run, or delegated to with `yield*`. */
export type DiskTask<Result = void> = Generator<DiskCall, Result, unknown>;

/** Makes a call off the event loop, and invokes one of the callbacks. */
export type CallDisk = (
  call: DiskCall,
  onResult: (result: unknown) => void,
  onError: (error: unknown) => void,
) => void;

/** The task that calls `target[method](...args)`. */
export function* io<Method extends string, Target extends Record<Method, (...args: never[]) => unknown>>(
  target: Target,
  method: Method,
  ...args: Parameters<Target[Method]>
): DiskTask<ReturnType<Target[Method]>> {
  return (yield { target, method, args }) as ReturnType<Target[Method]>;
}

/** Makes a call on this thread. */
export function invoke({ target, method, args }: DiskCall): unknown {
  return Reflect.apply(Reflect.get(target, method), target, args);
}

/** Runs a task to completion, blocking the thread. */
export function runSync<Result>(task: DiskTask<Result>): Result {
  let step = task.next();
  while (!step.done) {
    let result: unknown;
    try {
      result = invoke(step.value);
    } catch (error) {
      step = task.throw(error);
      continue;
    }
    step = task.next(result);
  }
  return step.value;
}

/** Starts a task. One of the callbacks is invoked when it ends, which is immediately if it makes no call. */
export function runInBackground<Result>(
  task: DiskTask<Result>,
  callDisk: CallDisk,
  onResult: (result: Result) => void,
  onError: (error: unknown) => void,
): void {
  const resume = (value: unknown, isError = false) => {
    let step: IteratorResult<DiskCall, Result>;
    try {
      step = isError ? task.throw(value) : task.next(value);
    } catch (error) {
      return onError(error);
    }
    if (step.done) onResult(step.value);
    else callDisk(step.value, resume, resumeWithError);
  };
  const resumeWithError = (error: unknown) => resume(error, true);
  resume(undefined);
}
