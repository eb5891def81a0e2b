/**
 * Bugs in the turns of a node, around its replica: in which order it takes in, writes and sends, and what makes it go on.
 *
 * @module
 */
import { LONG_ANSWER_PAUSE_MS } from "../../node/clients/client_listener.ts";
import type { ByteStream, Platform, StreamUser } from "../../node/platform.ts";
import type { SimDisk } from "../../platform/virtual/disk.ts";
import type { Stream } from "../../platform/virtual/stream.ts";
import type { Mutant } from "../mutant.ts";
import { BUSY_CLIENTS } from "./settings.ts";
import { withOther } from "./platforms.ts";

/** Lets each sync of the log happen when all else of the turn is done. */
function syncsLate(): (platform: Platform) => Platform {
  let openAppend: SimDisk["openAppend"] | undefined;
  return (platform) => {
    const disk = platform.files as SimDisk;
    const open = openAppend ??= disk.openAppend.bind(disk);
    disk.openAppend = (path, options) => {
      const file = open(path, options);
      const syncLate = () => {
        try {
          file.sync();
        } catch {
          // Too late to tell the node; if the power was cut, its machine knows.
        }
      };
      return Object.create(file, { sync: { value: () => platform.soon(syncLate) } });
    };
    return platform;
  };
}

/** Runs at once what a turn puts off when it has read the time of day: its flush. */
function flushesAtOnce(platform: Platform): Platform {
  let isTurnBeginning = false;
  return withOther(platform, {
    wallNow: () => {
      isTurnBeginning = true;
      return platform.wallNow();
    },
    soon: (run) => {
      const isFlush = isTurnBeginning;
      isTurnBeginning = false;
      if (isFlush) run();
      else platform.soon(run);
    },
  });
}

/** Says that each write is over, whether the client has read anything or not. */
function takesWritesForGranted(stream: ByteStream): ByteStream {
  let user: StreamUser | undefined;
  return withOther(stream, {
    begin(given) {
      user = given;
      stream.begin(withOther(given, { taken: () => {} }));
    },
    write(bytes) {
      stream.write(bytes);
      (stream as Stream).process.soon(() => user?.taken(0));
    },
  });
}

export const TURN_MUTANTS: readonly Mutant[] = [
  {
    name: "syncs-after-sending",
    summary: "a turn sends what it has to say, and syncs then what that promises",
    origin: "a sync that was put off to the end of the turn, so that fewer are needed",
    hooks: () => ({ platform: syncsLate() }),
    settings: { ...BUSY_CLIENTS, faults: { cutInOperation: 60 } },
  },
  {
    name: "flushes-before-taking-in",
    summary: "a turn ends before what began it was taken in: what follows from that waits for the next one",
    origin: "a microtask that was taken for a call",
    hooks: () => ({ platform: flushesAtOnce }),
  },
  {
    name: "budget-not-renewed",
    summary: "a long answer that has used up the room of a turn does not go on when there is room again",
    origin: "a timer that was cancelled with the connection before",
    hooks: () => ({
      platform: (platform) =>
        withOther(platform, {
          after: (delayMs, run) => delayMs === LONG_ANSWER_PAUSE_MS ? () => {} : platform.after(delayMs, run),
        }),
    }),
    scenario: "long-answer",
  },
  {
    name: "budget-renewed-at-once",
    summary: "the budget of a turn is renewed within the same turn, so nobody else is heard meanwhile",
    origin: "a microtask in the place of a timer",
    hooks: () => ({
      platform: (platform) =>
        withOther(platform, {
          after: (delayMs, run) =>
            delayMs > 0 ? platform.after(delayMs, run) : (platform.soon(run), () => {}),
        }),
    }),
    scenario: "burst-of-reads",
  },
  {
    name: "answers-pile-up",
    summary: "a node reads on while its answers wait for a client that reads none",
    origin: "a write whose end nobody waited for",
    hooks: () => ({ clientStream: takesWritesForGranted }),
    scenario: "burst-of-reads",
  },
];
