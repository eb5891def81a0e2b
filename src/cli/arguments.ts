/**
 * Strict argument parsing on top of `@std/cli`. By default `parseArgs` coerces `007` to 7, treats `-5` as an
 * option, and consumes `true` after a flag as its value. All of these are valid keys, so arguments are
 * prefixed with a marker before it sees them.
 *
 * `--name value` and `--name=value` are equivalent. Everything after `--` is positional.
 *
 * @module
 */
import { parseArgs } from "@std/cli/parse-args";
import { environmentVariable } from "./environment.ts";
import { suggestion, UsageError } from "./errors.ts";

export interface Option {
  /** The name without the dashes. */
  readonly name: string;
  /** The value's placeholder in help, such as FILE. Absent for boolean flags. */
  readonly value?: string;
  /** Overrides a safety check, so it is never suggested for a mistyped name. */
  readonly destructive?: boolean;
  /** The environment variable that supplies the value if the option is absent. */
  readonly variable?: string;
  /** The values of a repeatable option are joined with NUL, which no argument can contain. */
  readonly repeatable?: boolean;
  readonly summary: string;
}

/** Every command has this option. */
export const HELP_OPTION: Option = { name: "help", summary: "show this help" };

export interface Arguments {
  readonly positionals: readonly string[];
  readonly flags: ReadonlySet<string>;
  readonly values: ReadonlyMap<string, string>;
  /** The variable's name, for each value that came from the environment. */
  readonly variables?: ReadonlyMap<string, string>;
}

/** Fills in absent options from their environment variables. */
export function applyVariables(args: Arguments, options: readonly Option[]): Arguments {
  const [values, variables] = [new Map(args.values), new Map<string, string>()];
  for (const { name, variable } of options) {
    // --config selects a cluster, so a variable must not redirect the command to another one.
    if (variable === undefined || values.has(name) || (name === "server" && args.values.has("config"))) {
      continue;
    }
    const value = environmentVariable(variable);
    if (value === undefined) continue;
    values.set(name, value);
    variables.set(name, variable);
  }
  return { ...args, values, variables };
}

/**
 * Throws a {@linkcode UsageError} for an unknown or repeated option, a missing value, or a flag with a value.
 *
 * @param findHint returns a hint for an unknown option
 * @param helpPage the command that lists the valid options
 */
export async function parseArguments(
  args: readonly string[],
  options: readonly Option[],
  findHint: (name: string) => string | undefined = () => undefined,
  helpPage = "drafty help",
): Promise<Arguments> {
  const known = [...options, HELP_OPTION];
  const names = known.map(({ name }) => name);
  const end = endOfOptions(args);
  const unknown: string[] = [];
  const positionals: string[] = [];
  const flags = new Set<string>();
  const parsed = parseArgs(args.slice(0, end).map((arg) => escapeArgument(arg, known)), {
    boolean: known.filter(({ value }) => value === undefined).map(({ name }) => name),
    string: known.filter(({ value }) => value !== undefined).map(({ name }) => name),
    collect: names,
    // Called for every word that is neither a known option nor the value of one.
    unknown(arg) {
      const word = unescapeArgument(arg);
      if (word === "-h") flags.add(HELP_OPTION.name);
      else (isOption(word) ? unknown : positionals).push(word);
      return false;
    },
  });
  const [spelling] = unknown[0]?.split("=") ?? [];
  if (spelling !== undefined) {
    const name = spelling.replace(/^--?/, "");
    if (name === "token") throw new UsageError(TOKEN_OPTION_MESSAGE);
    const hint = findHint(name);
    const match = hint === undefined ? await suggestion(name, known, "--") : `; ${hint}`;
    throw new UsageError(`unknown option ${spelling}${match || `; see ${helpPage}`}`);
  }

  const values = new Map<string, string>();
  for (const { name, value, repeatable } of known) {
    const [first, duplicate] = parsed[name] as (string | boolean)[];
    if (duplicate !== undefined && !repeatable) throw new UsageError(`--${name} is specified more than once`);
    if (first === true) flags.add(name);
    if (typeof first !== "string") continue;
    if (unescapeArgument(first) === "") {
      throw new UsageError(`--${name} requires a value: --${name} ${value}`);
    }
    values.set(name, (parsed[name] as string[]).map(unescapeArgument).join("\0"));
  }
  return { positionals: [...positionals, ...args.slice(end + 1)], flags, values };
}

/** Prefixed to positionals, values and unknown options so that `parseArgs` does not interpret them. */
const MARK = ":";

/** Normalizes a known option to lower case, and marks everything else. */
function escapeArgument(arg: string, known: readonly Option[]): string {
  if (!arg.startsWith("--")) return MARK + arg;
  const [spelling = "", ...rest] = arg.split("=");
  const option = known.find(({ name }) => `--${name}` === spelling.toLowerCase());
  if (option === undefined) return `--${MARK}${arg}`; // otherwise `--no-json=1` would mean `--json`
  if (rest.length === 0) return `--${option.name}`;
  // `parseArgs` would treat any value but `false` as true.
  if (option.value === undefined) {
    throw new UsageError(`--${option.name} takes no value; remove "=${rest.join("=")}"`);
  }
  return `--${option.name}=${MARK}${rest.join("=")}`;
}

function unescapeArgument(word: string): string {
  return word.slice(word.indexOf(MARK) + 1);
}

const TOKEN_OPTION_MESSAGE =
  "--token is not supported because command lines are visible to other users; use DRAFTY_TOKEN " +
  "or --token-file";

/** `-5` and `-` are positional arguments. */
function isOption(arg: string): boolean {
  return /^--?[A-Za-z]/.test(arg) || /^--./s.test(arg);
}

/** Checks for an option such as --json, even if the arguments cannot be parsed. */
export function hasOption(option: string, args: readonly string[]): boolean {
  return args.slice(0, endOfOptions(args)).includes(option);
}

function endOfOptions(args: readonly string[]): number {
  return args.includes("--") ? args.indexOf("--") : args.length;
}
