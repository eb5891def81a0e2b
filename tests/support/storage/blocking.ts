/**
 * Runs disk tasks synchronously, for tests that are not about what happens while one is in progress.
 *
 * @module
 */
import { type CallDisk, type DiskTask, invoke, runSync } from "../../../src/storage/disk_task.ts";

/** `Target` with each task replaced by its result. */
export type Blocking<Target> = Target extends { abort: unknown } | { close: unknown } ? {
    [Key in keyof Target]: Target[Key] extends (...args: infer Args) => DiskTask<infer Result>
      ? (...args: Args) => Blocking<Result>
      : Target[Key];
  }
  : Target;

/** Wraps a data directory, and the writers and readers that it returns, so that calling a method runs its task. */
export function blocking<Target>(target: Target): Blocking<Target> {
  if (!(target instanceof Object && ("abort" in target || "close" in target))) {
    return target as Blocking<Target>;
  }
  return new Proxy(target, {
    get(_, key) {
      const value = Reflect.get(target, key);
      if (typeof value !== "function") return value;
      return (...args: unknown[]) => {
        const result = Reflect.apply(value, target, args);
        return result?.[Symbol.toStringTag] === "Generator" ? blocking(runSync(result)) : result;
      };
    },
  }) as Blocking<Target>;
}

const callDisk: CallDisk = (call, onResult, onError) => {
  let result: unknown;
  try {
    result = invoke(call);
  } catch (error) {
    return onError(error);
  }
  onResult(result);
};

/** The replica outputs for a disk that completes each task within the flush that starts it. */
export const INSTANT_DISK = { callDisk, wake: () => {} };
