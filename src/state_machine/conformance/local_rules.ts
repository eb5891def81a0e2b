/**
 * The trials of what happens on one node only. Each has its own readers, subscribers and snapshots. If a later command
 * shows a trace of them, that node differs from the others, and stops.
 *
 * @module
 */
import { digestOf } from "../mod.ts";
import type { MachineHost } from "./machine_host.ts";
import { differenceOf, pagesOf, shown, stateOf, type Trial } from "./check_context.ts";

/** Something happens before each run of so many commands. Before each command it would make the check slow. */
const RUN_COMMANDS = 16;

/** `at` is the place of the first command of the run. */
type BeforeRun = (host: MachineHost, at: number) => unknown;

export function localTrace(trial: Trial): string | undefined {
  const { make, commands, questions, watched } = trial;
  const live = (beforeRun?: BeforeRun) => {
    const host = make();
    const results = commands.map((command, at) => {
      if (at % RUN_COMMANDS === 0) beforeRun?.(host, at);
      return digestOf(host.apply(command));
    });
    return { results, state: stateOf(host, trial) };
  };
  const doings: Record<string, BeforeRun> = {
    "with subscribers": (host, at) =>
      at === 0 && watched.map((question) => host.subscribe(question, () => {})),
    "with queries in between": (host) => questions.map((question) => [...host.query(question)]),
    "with captures in between": pagesOf,
    // A node prepares a retry too, and only then finds that it was done.
    "with prepare() for a retry that was then not applied": (host, at) =>
      host.prepare([...commands.slice(0, 1), ...commands.slice(at, at + RUN_COMMANDS)]),
  };
  const plain = live();
  for (const [when, beforeRun] of Object.entries(doings)) {
    const { results, state } = live(beforeRun);
    const at = results.findIndex((result, place) => result !== plain.results[place]);
    if (at >= 0) return `${when} the result of ${shown(commands[at])} was different`;
    const difference = differenceOf(plain.state, state, when);
    if (difference !== undefined) return difference;
  }
}
