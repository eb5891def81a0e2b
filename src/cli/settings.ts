/**
 * Combines the configuration file, environment variables and flags, in rising precedence.
 *
 * @module
 */
import {
  type ClusterConfig,
  loadSettings,
  type Override,
  SETTING_NAMES,
  type Settings,
  variableName,
} from "../config/mod.ts";
import { isFromVariable } from "./arguments.ts";
import { environmentVariable } from "./environment.ts";
import { UsageError } from "./errors.ts";
import type { ClientArguments } from "./options.ts";

/** Maps each option that is short for `--set SETTING=VALUE` to its setting. */
const SHORTHANDS = { data: "storage.directory", nodes: "nodes", ca: "tls.ca" };

export interface SettingArguments
  extends Pick<ClientArguments, "config" | "insecure" | "polite" | "sources"> {
  readonly set?: readonly string[];
  readonly console?: boolean;
}

export function loadConfig(args: SettingArguments): ClusterConfig {
  return resolveSettings(args).config;
}

export function readVariables(): Override[] {
  return SETTING_NAMES.flatMap((name) => {
    const source = variableName(name);
    const text = environmentVariable(source);
    return text === undefined ? [] : [{ name, text, source }];
  });
}

export function resolveSettings(args: SettingArguments): Settings {
  const fromVariables = readVariables();
  const fromFlags = args.set?.map(parseAssignment) ?? [];
  for (const [option, name] of Object.entries(SHORTHANDS)) {
    const source = args.sources?.[option];
    const overrides = isFromVariable(args, option) ? fromVariables : fromFlags;
    if (source !== undefined) overrides.push({ name, text: source.text, source: source.name });
  }
  for (const flag of ["insecure", "console", "polite"] as const) {
    if (args[flag]) fromFlags.push({ name: `cluster.${flag}`, text: "true", source: `--${flag}` });
  }
  return loadSettings(args.config, [...fromVariables, ...fromFlags]);
}

function parseAssignment(assignment: string): Override {
  const [name = "", ...value] = assignment.split("=");
  if (SETTING_NAMES.includes(name) && value.length > 0) {
    return { name, text: value.join("="), source: "--set" };
  }
  throw new UsageError(
    `invalid --set ${name}: expected TABLE.KEY=VALUE, such as cluster.id=shop; drafty config lists the settings`,
  );
}
