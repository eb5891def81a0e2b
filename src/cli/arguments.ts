/**
 * Parses the arguments of a command with `@std/cli`, but strictly. Left to itself, `parseArgs` guesses: it turns `007`
 * into 7, takes `-5` for an option, and the word `true` after a flag for the value of that flag. Each of these can be a
 * key. So it sees such words with a mark in front, and has nothing to guess.
 *
 * `--name value` and `--name=value` mean the same. Nothing after `--` is an option.
 *
 * @module
 */
import { parseArgs } from "@std/cli/parse-args";
import { suggestion, UsageError } from "./errors.ts";

/** An option of a command. */
export interface Option {
  /** The name without the dashes. */
  readonly name: string;
  /** The name of its value in help texts. A flag has none. */
  readonly value?: string;
  /** Overrides a safety check, so it is never suggested for a mistyped name. */
  readonly destructive?: boolean;
  readonly summary: string;
}

/** Every command has this option. */
export const HELP_OPTION: Option = { name: "help", summary: "show this help" };

export interface Arguments {
  readonly positionals: readonly string[];
  /** The flags that were given. */
  readonly flags: ReadonlySet<string>;
  /** The values of the given options. */
  readonly values: ReadonlyMap<string, string>;
}

/**
 * Throws a {@linkcode UsageError} for an unknown or repeated option, for a missing value, and for a flag with a value.
 *
 * @param hintOf says what else an unknown option could mean, as a clause
 * @param helpPage the command that shows which options there are
 */
export async function parseArguments(
  args: readonly string[],
  options: readonly Option[],
  hintOf: (name: string) => string | undefined = () => undefined,
  helpPage = "drafty help",
): Promise<Arguments> {
  const known = [...options, HELP_OPTION];
  const names = known.map(({ name }) => name);
  const end = endOfOptions(args);
  const unknown: string[] = [];
  const positionals: string[] = [];
  const flags = new Set<string>();
  const parsed = parseArgs(args.slice(0, end).map((arg) => withoutDoubt(arg, known)), {
    boolean: known.filter(({ value }) => value === undefined).map(({ name }) => name),
    string: known.filter(({ value }) => value !== undefined).map(({ name }) => name),
    collect: names,
    // Called for every word that is neither a known option nor the value of one.
    unknown(arg) {
      const word = unmarked(arg);
      if (word === "-h") flags.add(HELP_OPTION.name);
      else (isOption(word) ? unknown : positionals).push(word);
      return false;
    },
  });
  const [written] = unknown[0]?.split("=") ?? [];
  if (written !== undefined) {
    const name = written.replace(/^--?/, "");
    if (name === "token") throw new UsageError(TOKEN_REFUSAL);
    const hint = hintOf(name);
    const near = hint === undefined ? await suggestion(name, known, "--") : `; ${hint}`;
    throw new UsageError(`unknown option ${written}${near || `; see ${helpPage}`}`);
  }

  const values = new Map<string, string>();
  for (const { name, value } of known) {
    const [given, again] = parsed[name] as (string | boolean)[];
    if (again !== undefined) throw new UsageError(`--${name} is given twice; give it once`);
    if (given === true) flags.add(name);
    if (typeof given !== "string") continue;
    if (unmarked(given) === "") throw new UsageError(`--${name} needs a value: --${name} ${value}`);
    values.set(name, unmarked(given));
  }
  return { positionals: [...positionals, ...args.slice(end + 1)], flags, values };
}

/** Stands in front of every word, value and unknown option, so that `parseArgs` leaves them as they are. */
const MARK = ":";

/** An argument as `parseArgs` sees it: a known option in its one spelling, or marked. */
function withoutDoubt(arg: string, known: readonly Option[]): string {
  if (!arg.startsWith("--")) return MARK + arg;
  const [written = "", ...rest] = arg.split("=");
  const option = known.find(({ name }) => `--${name}` === written.toLowerCase());
  if (option === undefined) return `--${MARK}${arg}`; // else `--no-json=1` would mean `--json`
  if (rest.length === 0) return `--${option.name}`;
  // `parseArgs` would take any value but `false` for yes.
  if (option.value === undefined) {
    throw new UsageError(`--${option.name} takes no value; leave "=${rest.join("=")}" out`);
  }
  return `--${option.name}=${MARK}${rest.join("=")}`;
}

function unmarked(word: string): string {
  return word.slice(word.indexOf(MARK) + 1);
}

/** People try this option first. */
const TOKEN_REFUSAL =
  "there is no --token, for every user of this machine can read the command lines of the others; " +
  "put the token into DRAFTY_TOKEN, or into a file for --token-file";

/** Whether an argument is an option. `-5` and `-` are text. */
function isOption(arg: string): boolean {
  return /^--?[A-Za-z]/.test(arg) || /^--./s.test(arg);
}

/** Whether an option such as --json is given. Works even if the arguments cannot be parsed. */
export function isGiven(option: string, args: readonly string[]): boolean {
  return args.slice(0, endOfOptions(args)).includes(option);
}

function endOfOptions(args: readonly string[]): number {
  return args.includes("--") ? args.indexOf("--") : args.length;
}
