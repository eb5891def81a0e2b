/**
 * Tries a state machine on the rules of its contract (`src/machine/state_machine.ts`).
 *
 * It lives through many short histories (`histories.ts`), and each rule (`machine_rules.ts`) is tried on each.
 *
 * @module
 */
import type { StateMachine } from "../machine/mod.ts";
import { MachineCheckError } from "./errors.ts";
import { historiesOf } from "./histories.ts";
import { type Lend, MachineHost } from "./machine_host.ts";
import { MACHINE_RULES, type MachineRule } from "./machine_rules.ts";
import type { Trial } from "./trial.ts";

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
  if (commands.length === 0) {
    throw new MachineCheckError("noSamples", "commands is empty; give some that change the state");
  }
  if (questions.length === 0) {
    throw new MachineCheckError("noSamples", "questions is empty; give some whose answers tell of it");
  }
  const makeHost = (lend?: Lend) => new MachineHost(make(), lend);
  let number = 0;
  for (const history of historiesOf(commands, histories)) {
    number++;
    const trial = { make: makeHost, questions, watched, commands: history };
    for (const { rule, problemOf } of MACHINE_RULES) {
      const problem = tried(problemOf, trial);
      if (problem === undefined) continue;
      throw new MachineCheckError(
        "brokenMachine",
        `the state machine "${make().name}" breaks its contract: ${rule}. In history ${number}, ${problem}`,
        rule,
      );
    }
  }
}

/** A machine that throws in a trial has not kept its rule. The stack says in which of its methods. */
function tried(problemOf: MachineRule["problemOf"], trial: Trial): string | undefined {
  try {
    return problemOf(trial);
  } catch (error) {
    const where = error instanceof Error ? /^\s*(at .*)$/m.exec(error.stack ?? "")?.[1] : undefined;
    return `it threw: ${error}${where === undefined ? "" : `, ${where}`}`;
  }
}
