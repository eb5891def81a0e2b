/**
 * Options of the wrong type, as a program without types may give them. Unchecked, they would fail much later, with an
 * error that names neither the option nor the fix.
 *
 * @module
 */
import { ConfigError } from "../config/errors.ts";
import { shownKind } from "../machine/mod.ts";

/** What an option has to be, and how people are told so. */
const OPTIONS = {
  dataDirectory: {
    isRight: (path) => typeof path === "string" && path !== "",
    wanted: "a path, as a text that is not empty",
  },
  config: {
    isRight: (config) => Array.isArray(Object(config).nodes),
    wanted: "what parseClusterConfig returns",
  },
  node: { isRight: (id) => typeof id === "number", wanted: "its id, as a number" },
  address: {
    isRight: (address) => address === undefined || typeof Object(address).host === "string",
    wanted: "an object with host, peerPort and clientPort",
  },
  machine: {
    isRight: (machine) => machine === undefined || (typeof machine === "object" && machine !== null),
    wanted: "a StateMachine, made with new",
  },
  join: {
    isRight: (client) => client === undefined || "members" in Object(client),
    wanted: "a DraftyClient",
  },
  log: {
    isRight: (log) => log === undefined || typeof log === "function",
    wanted: "a function that takes a line",
  },
  levels: {
    isRight: (levels) => levels === undefined || Array.isArray(levels),
    wanted: "an array of versions",
  },
} satisfies Record<string, { isRight(value: unknown): boolean; wanted: string }>;

type OptionName = keyof typeof OPTIONS;

/** @throws ConfigError unless each of these options of the function `caller` has the right type */
export function requireOptions(
  caller: string,
  options: { readonly [name in OptionName]?: unknown },
  names: readonly OptionName[],
): void {
  const field = names.find((name) => !OPTIONS[name].isRight(options[name]));
  if (field === undefined) return;
  throw new ConfigError(caller, `${field} is ${shownKind(options[field])}; give ${OPTIONS[field].wanted}`, {
    field,
  });
}
