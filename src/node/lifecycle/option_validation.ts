/**
 * Options of the wrong type, as a program without types may give them. Unchecked, they would fail much later, with an
 * error that names neither the option nor the fix.
 *
 * @module
 */
import { ConfigError } from "../../config/mod.ts";
import { shownKind } from "../../state_machine/mod.ts";

/** Else `isRejoining: "true"` would count as no, and a node with an old directory would vote. */
const SWITCH = {
  isRight: (isOn: unknown) => isOn === undefined || typeof isOn === "boolean",
  wanted: "true or false",
};

const ADVISER = {
  isRight: (advise: unknown) => advise === undefined || typeof advise === "function",
  wanted: "a function that takes a notice",
};

/** What an option has to be, and how people are told so. */
const OPTIONS = {
  config: {
    isRight: (config) => Array.isArray(Object(config).nodes),
    wanted: "what parseClusterConfig returns",
  },
  node: { isRight: (id) => typeof id === "number", wanted: "its id, as a number" },
  dataDirectory: {
    isRight: (path) => typeof path === "string" && path !== "",
    wanted: "a path, as a text that is not empty",
  },
  address: {
    isRight: (address) => address === undefined || typeof Object(address).host === "string",
    wanted: "an object with host, peerPort and clientPort",
  },
  machine: {
    isRight: (machine) => machine === undefined || (typeof machine === "object" && machine !== null),
    wanted: "a StateMachine, made with new",
  },
  join: {
    isRight: (join) => join === undefined || "servers" in Object(join) || "members" in Object(join),
    wanted: "{ servers: [{ host, port }] }",
  },
  log: {
    isRight: (log) => log === undefined || typeof log === "function",
    wanted: "a function that takes a line",
  },
  levels: {
    isRight: (levels) => levels === undefined || Array.isArray(levels),
    wanted: "an array of versions",
  },
  members: {
    isRight: (members) => members === undefined || Array.isArray(Object(members).members),
    wanted: "a Configuration, or a client as join instead",
  },
  advise: ADVISER,
  adviseOnCluster: ADVISER,
  isRejoining: SWITCH,
  isNewCluster: SWITCH,
  hasConsole: SWITCH,
  serverMsgs: SWITCH,
  clientMsgs: SWITCH,
  isPolite: SWITCH,
} satisfies Record<string, { isRight(value: unknown): boolean; wanted: string }>;

type OptionName = keyof typeof OPTIONS;

/** @throws ConfigError unless each of these options of the function `caller` has the right type; by default all */
export function requireOptions(
  caller: string,
  options: { readonly [name in OptionName]?: unknown },
  names: readonly OptionName[] = Object.keys(OPTIONS) as OptionName[],
): void {
  const field = names.find((name) => !OPTIONS[name].isRight(options[name]));
  if (field === undefined) return;
  throw new ConfigError(caller, `${field} is ${shownKind(options[field])}; give ${OPTIONS[field].wanted}`, {
    field,
  });
}
