/**
 * The rules about moments: a capture or a query shows the state at its beginning, whatever happens while it is read.
 *
 * @module
 */
import type { MachineHost } from "./machine_host.ts";
import { differenceOf, digestOfAll, pagesOf, shown, stateOf, type Trial } from "./check_context.ts";

export function movingCapture({ make, commands }: Trial): string | undefined {
  const host = make();
  const half = commands.length >>> 1;
  host.applyAll(commands.slice(0, half));
  const then = pagesOf(host);
  const [walk, abandoned] = [host.machine.capture(), host.machine.capture()].map((pages) =>
    pages[Symbol.iterator]()
  );
  const first = walk?.next();
  abandoned?.next();
  abandoned?.return?.();
  host.applyAll(commands.slice(half));
  const pages = first === undefined || first.done === true || walk === undefined
    ? []
    : [first.value, ...restOf(walk)];
  if (digestOfAll(pages) !== then) return "its pages changed when commands were applied during the capture";
  host.applyAll(commands);
  if (digestOfAll(pages) !== then) return "pages that it had given changed later";
}

export function movingAnswers({ make, commands, questions }: Trial): string | undefined {
  const half = commands.length >>> 1;
  for (const question of questions) {
    const host = make();
    host.applyAll(commands.slice(0, half));
    if (!changesAnswers(host, question, () => host.applyAll(commands.slice(half)))) continue;
    return `the answers to ${shown(question)} changed when commands were applied during the query`;
  }
}

/** A follower may answer a long query while its leader sends it a snapshot. */
export function queryAcrossRestore(trial: Trial): string | undefined {
  const { make, commands, questions } = trial;
  const half = commands.length >>> 1;
  const leader = make();
  leader.applyAll(commands);
  const restored = stateOf(leader, trial);
  for (const question of questions) {
    const host = make();
    host.applyAll(commands.slice(0, half));
    const hasChanged = changesAnswers(host, question, () => {
      host.applyAll(commands.slice(half, half + (half >>> 1)));
      host.restore(leader.machine.capture(), commands.length);
    });
    if (hasChanged) {
      return `the answers to ${shown(question)} changed when the state was restored during the query`;
    }
    const difference = differenceOf(restored, stateOf(host, trial), "when that query had ended");
    if (difference !== undefined) return difference;
  }
}

/** Whether a query has other answers if `meanwhile` runs after the first of them. */
function changesAnswers(host: MachineHost, question: Uint8Array, meanwhile: () => void): boolean {
  const then = digestOfAll(host.query(question));
  const walk = host.query(question)[Symbol.iterator]();
  const first = walk.next();
  meanwhile();
  return first.done !== true && digestOfAll([first.value, ...restOf(walk)]) !== then;
}

/** A capture, or the answers to one question. */
interface Reader {
  readonly name: string;
  readonly read: (host: MachineHost) => Iterable<Uint8Array>;
}

/** A snapshot may begin while a client reads. If it shows that client's moment, it lacks writes that were answered. */
export function overlappingReaders(trial: Trial): string | undefined {
  const capture: Reader = { name: "a capture", read: ({ machine }) => machine.capture() };
  const queries = trial.questions.map((question): Reader => ({
    name: `the query ${shown(question)}`,
    read: (host) => host.query(question),
  }));
  // Not every two questions: there may be many.
  const pairs = queries.flatMap((query) => [[query, capture], [capture, query], [query, query]] as const);
  for (const [older, newer] of pairs) {
    const problem = problemOfOverlap(trial, older, newer, "older") ??
      problemOfOverlap(trial, older, newer, "newer");
    if (problem !== undefined) return `${newer.name} began during ${older.name}, and ${problem}`;
  }
}

/** Commands come before, between and after all beginnings and ends. A twin that nobody reads meanwhile tells the truth. */
function problemOfOverlap(
  trial: Trial,
  older: Reader,
  newer: Reader,
  endsFirst: "older" | "newer",
): string | undefined {
  const [host, twin] = [trial.make(), trial.make()];
  const commands = [...trial.commands];
  const partLength = Math.ceil(commands.length / 5);
  const applyPart = () => {
    const part = commands.splice(0, partLength);
    for (const one of [host, twin]) one.applyAll(part);
  };
  const walks = ([["older", older], ["newer", newer]] as const).map(([age, { read }]) => {
    applyPart();
    const walk = read(host)[Symbol.iterator]();
    return { age, walk, first: walk.next(), truth: digestOfAll(read(twin)) };
  });
  for (const { age, walk, first, truth } of endsFirst === "older" ? walks : walks.toReversed()) {
    applyPart();
    const pieces = first.done === true ? [] : [first.value, ...restOf(walk)];
    if (digestOfAll(pieces) !== truth) return `the ${age} one did not show the state at its beginning`;
  }
  applyPart();
  return differenceOf(stateOf(twin, trial), stateOf(host, trial), "when both had ended");
}

function restOf(walk: Iterator<Uint8Array>): Uint8Array[] {
  const rest: Uint8Array[] = [];
  for (let one = walk.next(); one.done !== true; one = walk.next()) rest.push(one.value);
  return rest;
}
