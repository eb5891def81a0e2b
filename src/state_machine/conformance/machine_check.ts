/**
 * Tries a state machine on the rules of its contract (`src/state_machine/state_machine.ts`).
 *
 * It lives through many short histories (`histories.ts`), and each rule (`machine_rules.ts`) is tried on each.
 *
 * @module
 */
import type { StateMachine } from "../mod.ts";
import { MachineCheckError } from "./errors.ts";
import { historiesOf, largeResultHistories } from "./histories.ts";
import { type Lend, MachineHost } from "./machine_host.ts";
import { APPLY_RULES, MACHINE_RULES, type MachineRule } from "./machine_rules.ts";
import type { Trial } from "./check_context.ts";

const THREW = "it threw";

/** What a machine understands. */
export interface MachineSamples {
  /** Commands that change the state, best in different ways. */
  readonly commands: readonly Uint8Array[];
  /** Questions whose answers show the state. */
  readonly questions: readonly Uint8Array[];
  /** Questions for `subscribe`, if they differ. */
  readonly watched?: readonly Uint8Array[];
  /** How many histories it lives through; by default 20. One with very long commands follows them. */
  readonly histories?: number;
}

/**
 * Checks a machine, and throws an error that names the rule which it breaks, and how.
 *
 * @param make makes a new one, in its first state, at each call
 * @throws {MachineCheckError}
 */
export function checkStateMachine(make: () => StateMachine, samples: MachineSamples): void {
  const { commands, questions, watched = questions, histories = 20 } = samples;
  for (const [name, given] of Object.entries({ commands, questions, watched })) {
    const at = given.findIndex((sample) => !(sample instanceof Uint8Array));
    if (at < 0) continue;
    throw new MachineCheckError(
      "noSamples",
      `${name}[${at}] is no Uint8Array; give bytes, as TextEncoder makes them`,
    );
  }
  if (commands.length === 0) {
    throw new MachineCheckError("noSamples", "commands is empty; give some that change the state");
  }
  if (questions.length === 0) {
    throw new MachineCheckError("noSamples", "questions is empty; give some whose answers tell of it");
  }
  const makeHost = (lend?: Lend) => new MachineHost(make(), lend);
  let number = 0;
  const check = (history: readonly Uint8Array[], rules: readonly MachineRule[]) => {
    number++;
    const trial = { make: makeHost, questions, watched, commands: history };
    for (const { rule, problemOf } of rules) {
      const problem = tried(problemOf, trial);
      if (problem === undefined) continue;
      const mayBeSamples = samples.watched === undefined && rule.startsWith("subscribe()") &&
        problem.startsWith(THREW);
      const hint = mayBeSamples
        ? ". If subscribe() takes other questions than query(), give those as watched"
        : "";
      throw new MachineCheckError(
        "brokenMachine",
        `the state machine "${make().name}" breaks its contract: ${rule}. In history ${number}, ${problem}${hint}`,
        rule,
      );
    }
  };
  for (const history of historiesOf(commands, histories)) check(history, MACHINE_RULES);
  for (const history of largeResultHistories(commands)) check(history, APPLY_RULES);
  // Last, because a machine that throws here should hear of its rule.
  const host = makeHost();
  if (commands.every((command) => host.levelOf(command) === Infinity)) {
    throw new MachineCheckError(
      "noSamples",
      "levelOf() knows none of commands, so nothing was tried; give some that it knows",
    );
  }
}

/** A machine that throws in a trial has not kept its rule. The stack says in which of its methods. */
function tried(problemOf: MachineRule["problemOf"], trial: Trial): string | undefined {
  try {
    return problemOf(trial);
  } catch (error) {
    const where = error instanceof Error ? /^\s*(at .*)$/m.exec(error.stack ?? "")?.[1] : undefined;
    return `${THREW}: ${error}${where === undefined ? "" : `, ${where}`}`;
  }
}
