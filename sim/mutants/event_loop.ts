/**
 * Bugs in a node's event loop: the order of receiving, persisting and sending, and backpressure.
 *
 * @module
 */
import type { ByteStream, Platform, StreamHandler } from "../../src/runtime/platform.ts";
import type { Stream } from "../platform/stream.ts";
import type { Mutant } from "../mutant.ts";
import { BUSY_CLIENTS } from "./settings.ts";
import { withOverrides } from "./platforms.ts";

/** Reports each fsync of the log as complete as soon as it has started. */
function syncsLate(platform: Platform): Platform {
  return withOverrides(platform, {
    callDisk(call, onResult, onError) {
      const isLogSync = call.method === "sync" && Reflect.get(call.target, "path")?.endsWith(".pack");
      if (!isLogSync) return platform.callDisk(call, onResult, onError);
      platform.callDisk(call, () => {}, () => {});
      platform.soon(() => onResult(undefined));
    },
  });
}

/**
 * Wraps a platform so that an event loop iteration flushes synchronously, before it has processed its input.
 * The flush is recognized as the first callback that an iteration defers after reading the wall clock.
 */
function flushesEarly(platform: Platform): Platform {
  let isIterationStart = false;
  return withOverrides(platform, {
    wallNow: () => {
      isIterationStart = true;
      return platform.wallNow();
    },
    soon: (run) => {
      const isFlush = isIterationStart;
      isIterationStart = false;
      if (isFlush) run();
      else platform.soon(run);
    },
  });
}

/** Reports every write as complete, even if the client has read nothing. */
function ignoresBackpressure(stream: ByteStream): ByteStream {
  let user: StreamHandler | undefined;
  return withOverrides(stream, {
    start(given) {
      user = given;
      stream.start(withOverrides(given, { onWritten: () => {} }));
    },
    write(bytes) {
      stream.write(bytes);
      (stream as Stream).process.soon(() => user?.onWritten(0));
    },
  });
}

export const EVENT_LOOP_MUTANTS: readonly Mutant[] = [
  {
    name: "syncs-after-sending",
    summary: "messages are sent before the fsync they depend on",
    origin: "an fsync that was never awaited",
    hooks: () => ({ platform: syncsLate }),
    settings: { ...BUSY_CLIENTS, faults: { cutInOperation: 60 } },
  },
  {
    name: "flushes-before-input",
    summary: "an iteration flushes before processing its input, so the output waits for the next one",
    origin: "a microtask replaced by a direct call",
    hooks: () => ({ platform: flushesEarly }),
  },
  {
    name: "budget-not-renewed",
    summary: "a large response never resumes after exhausting an iteration's budget",
    origin: "a timer cancelled along with the previous connection",
    hooks: () => ({
      platform: (platform) =>
        withOverrides(platform, {
          after: (delayMs, run) => delayMs === 0 ? () => {} : platform.after(delayMs, run),
        }),
    }),
    scenario: "large-response",
  },
  {
    name: "budget-renewed-early",
    summary: "an iteration's budget is renewed immediately, starving other connections",
    origin: "a microtask used instead of a timer",
    hooks: () => ({
      platform: (platform) =>
        withOverrides(platform, {
          after: (delayMs, run) =>
            delayMs > 0 ? platform.after(delayMs, run) : (platform.soon(run), () => {}),
        }),
    }),
    scenario: "burst-of-reads",
  },
  {
    name: "starved-heartbeat",
    summary: "a leader applies its whole backlog in one turn, and sends no heartbeat meanwhile",
    origin: "a loop that never asks the scheduler",
    hooks: () => ({ hasTime: () => true }),
    scenario: "replaying-leader",
  },
  {
    name: "no-response-backpressure",
    summary: "a node keeps reading requests from a client that reads no responses",
    origin: "a write that was never awaited",
    hooks: () => ({ clientStream: ignoresBackpressure }),
    scenario: "burst-of-reads",
  },
];
