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
import type { Arguments } from "./arguments.ts";
import { environmentVariable } from "./environment.ts";
import { UsageError } from "./errors.ts";

/** Options that are short for `--set SETTING=VALUE`. */
const SHORTHANDS = { data: "storage.directory", nodes: "nodes", ca: "tls.ca" };

export function loadConfig(args: Arguments): ClusterConfig {
  return resolveSettings(args).config;
}

export function resolveSettings({ values, flags, variables }: Arguments): Settings {
  const fromVariables = SETTING_NAMES.flatMap((name) => {
    const source = variableName(name);
    const text = environmentVariable(source);
    return text === undefined ? [] : [{ name, text, source }];
  });
  const fromFlags = values.get("set")?.split("\0").map(parseAssignment) ?? [];
  for (const [option, name] of Object.entries(SHORTHANDS)) {
    const [text, variable] = [values.get(option), variables?.get(option)];
    if (text === undefined) continue;
    (variable === undefined ? fromFlags : fromVariables).push({
      name,
      text,
      source: variable ?? `--${option}`,
    });
  }
  for (const flag of ["insecure", "console", "polite"]) {
    if (flags.has(flag)) fromFlags.push({ name: `cluster.${flag}`, text: "true", source: `--${flag}` });
  }
  return loadSettings(values.get("config"), [...fromVariables, ...fromFlags]);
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
