/**
 * `drafty console` opens the console of a running node.
 *
 * @module
 */
import { RequestError, RpcClient } from "../../client/mod.ts";
import type { Arguments } from "../arguments.ts";
import { targetsOf } from "../commands/client/client_targets.ts";
import { credentialsOf } from "../commands/client/credentials.ts";
import { ConsoleTalk } from "./console_session.ts";
import { EXIT_CODES, UsageError } from "../errors.ts";
import type { CliIo } from "../terminal/io.ts";
import { linesOf } from "../terminal/lines.ts";
import { beforeSignalsEnd } from "../commands/serve/stop_signals.ts";
import { nodeNumber } from "../values.ts";

/**
 * How long to wait for an answer. A busy node may take a moment; one that is gone refuses at once, and is asked again
 * until then.
 */
const TIMEOUT_MS = 1_000;
const SWITCHES = ["server-msgs", "client-msgs"] as const;

export async function runConsole(given: Arguments, io: CliIo): Promise<number> {
  const named = given.values.get("node");
  const node = named === undefined ? undefined : nodeNumber("node", named);
  const { targets: [target, other], platform, insecure } = targetsOf(given, node);
  if (target === undefined || other !== undefined) {
    throw new UsageError("console needs to know which node; name it: drafty console --node 1");
  }
  using client = new RpcClient({
    ...credentialsOf(given),
    platform,
    insecure,
    servers: [target.address],
    timeoutMs: TIMEOUT_MS,
  });
  const switches = SWITCHES.filter((name) => given.flags.has(name)).map((name) => `${name} on`);
  const talk = new ConsoleTalk(client, switches, io);
  const words = given.positionals;
  if (words.length > 0) return await typeAll(talk, [words.join(" ")], io);
  if (io.terminal === undefined) return await typeAll(talk, linesOf(io.stream()), io);
  const { converse } = await import("./console_prompt.ts");
  const { terminal } = io;
  const isAttached = given.flags.has("attached");
  // A shell repairs the terminal after a program that a signal has ended. But it knows only the node.
  using _signals = isAttached ? beforeSignalsEnd(() => terminal.setRaw(false)) : undefined;
  return await converse(talk, terminal, isAttached);
}

/** Sends lines from a script. A wrong line does not stop the others, but the exit code shows it. */
async function typeAll(
  talk: ConsoleTalk,
  lines: Iterable<string> | AsyncIterable<string>,
  io: CliIo,
): Promise<number> {
  let exitCode: number = EXIT_CODES.done;
  for await (const line of lines) {
    if (line.trim() === "") continue;
    try {
      const { news, text, isOver } = await talk.type(line);
      await io.print(talk.shown(news + text));
      if (isOver) break;
    } catch (error) {
      if (!(error instanceof RequestError)) throw error;
      io.err(talk.shown(`drafty: ${error.message}\n`));
      exitCode = EXIT_CODES.usage;
    }
  }
  return exitCode;
}
