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

export interface Option<Value = unknown> {
  /** The value's placeholder in help, such as FILE. Absent for boolean flags. */
  readonly value?: string;
  readonly summary: string;
  readonly parse: Parser<Value>;
  readonly required?: true;
  /**
   * Whether the option is risky, such as one that overrides a safety check. Such an option is never suggested
   * for a mistyped name.
   */
  readonly destructive?: boolean;
  /** The environment variable that supplies the value if the option is absent. */
  readonly variable?: string;
  /**
   * Whether the option may be given more than once. Its values are then joined with NUL, which no argument
   * can contain.
   */
  readonly repeatable?: boolean;
}

/**
 * Converts the text of an argument to its value, and throws if the text is invalid. `source` is the flag,
 * variable or parameter that an error should name.
 */
export type Parser<Value> = (text: string, source: string) => Value;

/** A set of option definitions, keyed by camel-case name. The flag of `ifVersion` is `--if-version`. */
export type Options = Readonly<Record<string, Option>>;

/** The parsed values of some options. `sources` has the text of each value, and its flag or variable. */
export type Arguments<O extends Options> =
  & { readonly [Name in keyof O]?: ReturnType<O[Name]["parse"]> }
  & { readonly [Name in keyof O as O[Name]["required"] extends true ? Name : never]: NonNullable<unknown> }
  & { readonly sources?: Readonly<Record<string, { readonly name: string; readonly text: string }>> };

export function flag(summary: string): Option<boolean> {
  return { summary, parse: () => true };
}

export function option<Value = string>(
  value: string,
  summary: string,
  parse?: Parser<Value>,
): Option<NoInfer<Value>> {
  return { value, summary, parse: parse ?? ((text) => text as Value) };
}

export function toFlag(name: string): string {
  return `--${name.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`;
}

export function isFromVariable({ sources }: Pick<Arguments<Options>, "sources">, name: string): boolean {
  return sources?.[name]?.name.startsWith("--") === false;
}

/**
 * An option with its two names: `key` is the camel-case key, and `name` is the flag without its leading
 * dashes.
 */
export type NamedOption = Option & { readonly key: string; readonly name: string };

/** Lists the options with their names, and adds `--help`, which every command has. */
export function listOptions(options: Options): NamedOption[] {
  return Object.entries({ ...options, help: flag("show this help") })
    .map(([key, option]) => ({ ...option, key, name: toFlag(key).slice(2) }));
}

/**
 * Parses a command's arguments into option values (`args`) and positional arguments (`words`). Throws a
 * {@linkcode UsageError} for an unknown or repeated option, an invalid value, or a boolean flag with a value.
 *
 * @param findHint returns a hint for an unknown option
 * @param helpPage the command that lists the valid options
 * @param takesData whether an unknown option may be meant as a key or value, as in `put flags -Xmx2g`
 */
export async function parseArguments<O extends Options>(
  args: readonly string[],
  options: O,
  findHint?: (name: string) => Promise<string | undefined>,
  helpPage = "drafty help",
  takesData = false,
): Promise<{ args: Arguments<O>; words: string[]; wantsHelp: boolean }> {
  const known = listOptions(options);
  const names = known.map(({ name }) => name);
  const end = endOfOptions(args);
  const unknown: string[] = [];
  const positionals: string[] = [];
  let wantsHelp = false;
  const parsed = parseArgs(args.slice(0, end).map((arg) => escapeArgument(arg, known)), {
    boolean: known.filter(({ value }) => value === undefined).map(({ name }) => name),
    string: known.filter(({ value }) => value !== undefined).map(({ name }) => name),
    collect: names,
    // Called for every word that is neither a known option nor the value of one.
    unknown(arg) {
      const word = unescapeArgument(arg);
      if (word === "-h") wantsHelp = true;
      else (isOption(word) ? unknown : positionals).push(word);
      return false;
    },
  });
  const [spelling] = unknown[0]?.split("=") ?? [];
  if (spelling !== undefined) {
    const name = spelling.replace(/^--?/, "");
    if (name === "token") throw new UsageError(TOKEN_OPTION_MESSAGE);
    const hint = names.includes(name) ? `did you mean --${name}?` : await findHint?.(name);
    const match = hint === undefined ? await suggestion(name, known, "--") : `; ${hint}`;
    // Suggest `--` only if the word may be a key or value. `--tll` resembles an option, so it is probably a
    // typo. `-x` may be data even if it resembles an option, because options have two dashes.
    const mayBeData = takesData && hint === undefined && (match === "" || !spelling.startsWith("--"));
    const escape = mayBeData ? "; if it is a key or value, put -- before it, after any options" : "";
    throw new UsageError(`unknown option ${spelling}${escape}${match || `; see ${helpPage}`}`);
  }

  const given = parsed as Record<string, (string | boolean)[]>;
  wantsHelp ||= given.help?.[0] === true;
  const values = wantsHelp ? {} : parseValues(given, known);
  return { args: values as Arguments<O>, words: [...positionals, ...args.slice(end + 1)], wantsHelp };
}

function parseValues(given: Record<string, (string | boolean)[]>, known: readonly NamedOption[]): object {
  const values: Record<string, unknown> = {};
  const sources: Record<string, { name: string; text: string }> = {};
  for (const { key, name, value, repeatable, variable, parse } of known) {
    const all = given[name] ?? [];
    if (all.length > 1 && !repeatable) throw new UsageError(`--${name} is specified more than once`);
    if (all[0] === true) values[key] = true;
    const texts = all.filter((text) => typeof text === "string").map(unescapeArgument);
    if (texts.includes("")) throw new UsageError(`--${name} requires a value: --${name} ${value}`);
    // Ignore DRAFTY_SERVER if --config is given, so that the variable cannot redirect the command to another
    // cluster.
    const usesVariable = variable && texts.length === 0 && !(name === "server" && given.config?.length);
    const text = usesVariable ? environmentVariable(variable) : texts.join("\0");
    if (!text) continue;
    sources[key] = { name: usesVariable ? variable : `--${name}`, text };
    values[key] = parse(text, sources[key].name);
  }
  return { ...values, sources };
}

/** Prefixed to positionals, values and unknown options so that `parseArgs` does not interpret them. */
const MARK = ":";

/**
 * Prepares an argument for `parseArgs`. Normalizes a known option to lower case, and prefixes everything else
 * with {@linkcode MARK}, so that `parseArgs` does not interpret it.
 */
function escapeArgument(arg: string, known: readonly NamedOption[]): string {
  if (!arg.startsWith("--")) return MARK + arg;
  const [spelling = "", ...rest] = arg.split("=");
  const option = known.find(({ name }) => `--${name}` === spelling.toLowerCase());
  // Insert MARK into an unknown option, so that `parseArgs` cannot match it. It would otherwise take
  // `--no-json=1` for the known option `--json`.
  if (option === undefined) return `--${MARK}${arg}`;
  if (rest.length === 0) return `--${option.name}`;
  // Reject a value for a boolean flag: `parseArgs` would treat any value but `false` as true.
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

/** Whether an argument is spelled like an option. `-5` and `-` are positional arguments. */
export function isOption(arg: string): boolean {
  return /^--?[A-Za-z]/.test(arg) || /^--./s.test(arg);
}

/** Checks for an option such as --json, even if the arguments cannot be parsed. */
export function hasOption(option: string, args: readonly string[]): boolean {
  return args.slice(0, endOfOptions(args)).includes(option);
}

function endOfOptions(args: readonly string[]): number {
  return args.includes("--") ? args.indexOf("--") : args.length;
}
