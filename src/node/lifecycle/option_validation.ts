/**
 * Runtime type checks of node options, for JavaScript callers. Without them, a wrong type would fail much
 * later with an error that does not name the option.
 *
 * @module
 */
import { ConfigError } from "../../config/mod.ts";
import { describeType } from "../../state_machine/mod.ts";

/**
 * The check for an optional boolean option. Without it, `rejoin: "true"` would be treated as false and a node
 * with stale data would vote.
 */
const OPTIONAL_BOOLEAN = {
  isValid: (value: unknown) => value === undefined || typeof value === "boolean",
  expected: "a boolean",
};

const OPTIONAL_FUNCTION = {
  isValid: (value: unknown) => value === undefined || typeof value === "function",
  expected: "a function",
};

const OPTIONS = {
  config: {
    isValid: (config) => Array.isArray(Object(config).nodes),
    expected: "an object with a nodes array",
  },
  node: { isValid: (id) => typeof id === "number", expected: "a number" },
  dataDirectory: {
    isValid: (path) => typeof path === "string" && path !== "",
    expected: "a non-empty string",
  },
  address: {
    isValid: (address) => address === undefined || typeof Object(address).host === "string",
    expected: "an object with host, peerPort and clientPort",
  },
  machine: {
    isValid: (machine) => machine === undefined || (typeof machine === "object" && machine !== null),
    expected: "a StateMachine instance",
  },
  join: {
    isValid: (join) => join === undefined || "servers" in Object(join) || "members" in Object(join),
    expected: "{ servers: [{ host, port }] }",
  },
  log: {
    isValid: (log) => log === undefined || typeof log === "function",
    expected: "a function",
  },
  levels: {
    isValid: (levels) => levels === undefined || Array.isArray(levels),
    expected: "an array of versions",
  },
  members: {
    isValid: (members) => members === undefined || Array.isArray(Object(members).members),
    expected: "a Configuration (use join to fetch one)",
  },
  advise: OPTIONAL_FUNCTION,
  adviseOnCluster: OPTIONAL_FUNCTION,
  rejoin: OPTIONAL_BOOLEAN,
  newCluster: OPTIONAL_BOOLEAN,
  consoleEnabled: OPTIONAL_BOOLEAN,
  serverMsgs: OPTIONAL_BOOLEAN,
  clientMsgs: OPTIONAL_BOOLEAN,
  polite: OPTIONAL_BOOLEAN,
} satisfies Record<string, { isValid(value: unknown): boolean; expected: string }>;

type OptionName = keyof typeof OPTIONS;

/** @throws {ConfigError} if one of the options in `names` has the wrong type */
export function validateNodeOptions(
  caller: string,
  options: { readonly [name in OptionName]?: unknown },
  names: readonly OptionName[] = Object.keys(OPTIONS) as OptionName[],
): void {
  const field = names.find((name) => !OPTIONS[name].isValid(options[name]));
  if (field === undefined) return;
  throw new ConfigError(
    caller,
    `${field} must be ${OPTIONS[field].expected}, got ${describeType(options[field])}`,
    {
      field,
    },
  );
}
