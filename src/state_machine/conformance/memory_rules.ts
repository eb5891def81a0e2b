/**
 * The trials of what a machine does with the memory that a node lends it. Each returns what is wrong, if anything is.
 *
 * @module
 */
import { digestOf } from "../mod.ts";
import { inLargerBuffer, type Lend } from "./machine_host.ts";
import { differenceOf, digestOfAll, pagesOf, shown, stateOf, type Trial } from "./check_context.ts";

/** What a command is overwritten with as soon as it was applied, as the log's memory may be. */
const OVERWRITTEN = 0xa5;

export function ignoresOffset(trial: Trial): string | undefined {
  const inOwnBuffer: Lend = (bytes) => new Uint8Array(bytes);
  const [alone, inside] = [outcomesOf(trial, inOwnBuffer), outcomesOf(trial, inLargerBuffer)];
  const different = alone.find(({ outcome }, at) => outcome !== inside[at]?.outcome);
  if (different === undefined) return undefined;
  // A machine that differs from itself breaks another rule.
  const isSteady = outcomesOf(trial, inOwnBuffer).every(({ outcome }, at) => outcome === alone[at]?.outcome);
  return isSteady ? `${different.what} changed when the bytes were a view into a larger buffer` : undefined;
}

/** What comes of each call that takes bytes. To throw is an outcome too: other rules say whether it may. */
function outcomesOf({ make, commands, questions }: Trial, lend: Lend): { what: string; outcome: string }[] {
  const tried = (what: string, call: () => unknown) => {
    try {
      return { what, outcome: `${call()}` };
    } catch {
      return { what, outcome: "it threw" };
    }
  };
  const [host, copy] = [make(lend), make(lend)];
  return [
    ...commands.flatMap((command) => [
      tried(`the level of ${shown(command)}`, () => host.levelOf(command)),
      tried(
        `what apply() did with ${shown(command)}`,
        () => [digestOf(host.apply(command)), host.machine.digest],
      ),
    ]),
    ...questions.map((question) =>
      tried(`the answers to ${shown(question)}`, () => digestOfAll(host.query(question)))
    ),
    tried("the state after restore()", () => {
      // Pages that are not bytes break another rule.
      const pages = [...host.machine.capture()].filter((page) => page instanceof Uint8Array);
      return [copy.restore(pages, commands.length), pagesOf(copy)];
    }),
  ];
}

/** The command is the log's own memory: a leader would send the changed bytes to the other nodes. */
export function changesCommand({ make, commands }: Trial): string | undefined {
  let lent: Uint8Array | undefined;
  const host = make((bytes) => lent = inLargerBuffer(bytes));
  for (const command of commands) {
    const digest = digestOf(command);
    const calls = {
      levelOf: () => host.levelOf(command),
      prepare: () => host.prepare([command]),
      apply: () => host.apply(command),
    };
    for (const [method, call] of Object.entries(calls)) {
      lent = undefined;
      try {
        call();
      } catch {
        // Other rules say that it must not throw.
      }
      if (lent !== undefined && digestOf(lent) !== digest) return `${method}() wrote into ${shown(command)}`;
    }
  }
}

export function keepsCommand(trial: Trial): string | undefined {
  let lent: Uint8Array = new Uint8Array();
  const [host, other] = [trial.make((bytes) => lent = inLargerBuffer(bytes)), trial.make()];
  for (const command of trial.commands) {
    // The contract lets a node keep a result as it is. A view would change with the memory of the command.
    if (host.apply(command).buffer === lent.buffer) {
      return `the result of ${shown(command)} was a view of the command; give a copy`;
    }
    lent.fill(OVERWRITTEN);
  }
  other.applyAll(trial.commands);
  return differenceOf(
    stateOf(other, trial),
    stateOf(host, trial),
    "when commands were overwritten afterwards",
  );
}

/** A node takes several answers before it sends them. */
export function sharedAnswer({ make, commands, questions }: Trial): string | undefined {
  const host = make();
  host.applyAll(commands);
  for (const question of questions) {
    const taken = Array.from(host.query(question), (answer) => ({ answer, digest: digestOf(answer) }));
    if (taken.every(({ answer, digest }) => digestOf(answer) === digest)) continue;
    return `an answer to ${shown(question)} changed when the next ones were taken`;
  }
}
