/**
 * Argument parsing and signal handling shared by the chaos programs.
 *
 * @module
 */
import { parseArgs } from "@std/cli/parse-args";

export interface ChaosSettings {
  readonly minutes: number;
  readonly seed: number;
  readonly nodeCount: number;
}

/** Returns undefined if the arguments are invalid. */
export function parseSettings(args: string[], defaultMinutes: number): ChaosSettings | undefined {
  let hasUnknownArgument = false;
  const flags = parseArgs(args, {
    string: ["minutes", "seed", "nodes"],
    default: { seed: "1", nodes: "3" },
    unknown: (argument) => {
      hasUnknownArgument ||= argument !== "--";
      return false;
    },
  });
  const minutes = Number(flags.minutes ?? defaultMinutes);
  const seed = Number(flags.seed);
  const nodeCount = Number(flags.nodes);
  const isValid = !hasUnknownArgument && minutes > 0 && Number.isSafeInteger(seed) &&
    [1, 3, 5, 7].includes(nodeCount);
  return isValid ? { minutes, seed, nodeCount } : undefined;
}

/** Exits through `Deno.exit`, so that the unload handlers kill the child processes. */
export function exitOnSignals(): void {
  for (const signal of ["SIGINT", "SIGTERM"] as const) Deno.addSignalListener(signal, () => Deno.exit(130));
}
