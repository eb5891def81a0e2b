/**
 * `drafty client` sends one request, or opens the prompt.
 *
 * @module
 */
import { nameOf } from "../../../client/mod.ts";
import { loadClusterConfig } from "../../../config/mod.ts";
import { notTheLeader } from "../../../observability/log/courtesy.ts";
import type { Arguments } from "../../arguments.ts";
import { type Asking, askingOf, MEMBERS_LIMIT_MS } from "./client_targets.ts";
import { requestOf } from "./client_request.ts";
import type { CliIo } from "../../terminal/io.ts";
import { QueuedErrors } from "../lock/buffered_stderr.ts";
import { showWaiting } from "../../terminal/progress.ts";
import { isNodeNumber } from "../../values.ts";

export async function runClient(given: Arguments, io: CliIo): Promise<number> {
  const [first] = given.positionals;
  const isForPrompt = given.positionals.length === 0 ||
    (given.positionals.length === 1 && isNodeNumber(first ?? ""));
  if (isForPrompt) return await (await import("../../repl/prompt.ts")).runPrompt(given, io);

  const { command, words, node } = await requestOf(given);
  const isJson = given.flags.has("json");
  const nodeAddress = node === undefined ? undefined : await addressOfNewcomer(given, node);
  // Long commands show their own progress, or give the terminal to another program.
  using spinner = command.isLong === true ? undefined : showWaiting(io);
  // A command that hears signals holds a lock for a program.
  await using errors = command.hearsSignals === true ? new QueuedErrors(io) : undefined;
  const watchedIo = spinner?.io ?? errors?.io ?? io;
  let toldLeader: number | undefined;
  const asking: Asking = askingOf(given, node, {
    nodeAddress,
    platform: io.platform,
    timeoutMs: command.timeoutMs,
    oneShot: command.isLong !== true,
    ...(isJson ? {} : {
      onRedirect: (leader) => {
        if (leader !== toldLeader) {
          watchedIo.err(`${asking.isPolite ? notTheLeader(leader) : `redirecting to node ${leader}`}\n`);
        }
        toldLeader = leader;
      },
    }),
  });
  using _client = asking.client;
  const run = await command.loadAction();
  return await run({ ...asking, io: watchedIo, isJson, given }, words);
}

/** The address of a member that the configuration does not have, because it joined later. The cluster knows it. */
async function addressOfNewcomer(given: Arguments, node: number): Promise<string | undefined> {
  if (given.values.has("server")) return undefined;
  const { nodes } = loadClusterConfig(given.values.get("config"));
  if (nodes.some(({ id }) => id === node)) return undefined;
  const { client } = askingOf(given, undefined, { oneShot: true });
  using _client = client;
  try {
    const { members } = await client.members({ timeoutMs: MEMBERS_LIMIT_MS });
    const member = members.find(({ id }) => id === node);
    return member && nameOf({ host: member.host, port: member.clientPort });
  } catch {
    return undefined; // then the configuration is all that is known
  }
}
