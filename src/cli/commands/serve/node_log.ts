/**
 * The log of `drafty serve --node N`: its form, and how much is in it.
 *
 * @module
 */
import { LOG_LEVELS, type LogLevel } from "../../../node/mod.ts";
import { type LineLog, lineLog, type LogFormat } from "../../../platform/deno/mod.ts";
import type { Arguments } from "../../arguments.ts";
import { UsageError } from "../../errors.ts";

const FORMATS = ["text", "json"] as const;
/** The first signal makes the node log everything, and the next one switches back. Windows lacks this signal. */
const VERBOSE_SIGNAL = "SIGUSR2";

export function nodeLogOf({ values }: Arguments): LineLog {
  const log = lineLog(Deno.stderr, chosen("log", values.get("log"), FORMATS) ?? usualFormat());
  log.level = chosen("log-level", values.get("log-level"), LOG_LEVELS) ?? "info";
  return log;
}

/**
 * A person reads the log if there is a terminal anywhere: `drafty serve --node 1 2>&1 | tee log` is typed at one, though the log
 * goes into a pipe. A service, a container and a job of cron have none, and the programs that read their logs want
 * data.
 */
function usualFormat(): LogFormat {
  return [Deno.stderr, Deno.stdout, Deno.stdin].some((stream) => stream.isTerminal()) ? "text" : "json";
}

function chosen<Choice extends string>(
  option: string,
  value: string | undefined,
  choices: readonly Choice[],
): Choice | undefined {
  if (value === undefined) return undefined;
  const choice = choices.find((choice) => choice === value);
  if (choice !== undefined) return choice;
  throw new UsageError(`--${option} ${value} is unknown; give ${choices.join(" or ")}`);
}

/** Changes the level while the node runs: at the level "debug" each message is logged too. */
export class Verbosity implements Disposable {
  readonly #log: LineLog;
  readonly #usual: LogLevel;
  readonly #logMessages: (isWanted: boolean) => void;

  constructor(log: LineLog, logMessages: (isWanted: boolean) => void) {
    this.#log = log;
    this.#usual = log.level;
    this.#logMessages = logMessages;
    logMessages(this.#usual === "debug");
    if (Deno.build.os !== "windows") Deno.addSignalListener(VERBOSE_SIGNAL, this.#change);
  }

  readonly #change = (): void => {
    const isVerbose = this.#log.level === "debug";
    this.#log.level = !isVerbose ? "debug" : this.#usual === "debug" ? "info" : this.#usual;
    this.#logMessages(!isVerbose);
    this.#log(`the log has the level ${this.#log.level} now`, { level: this.#log.level });
  };

  [Symbol.dispose](): void {
    if (Deno.build.os !== "windows") Deno.removeSignalListener(VERBOSE_SIGNAL, this.#change);
  }
}
