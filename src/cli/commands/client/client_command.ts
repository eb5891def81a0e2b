/**
 * `drafty client` runs one client command or opens the REPL.
 *
 * @module
 */
import { formatServerAddress } from "../../../client/mod.ts";
import { notTheLeader } from "../../../observability/log/courtesy.ts";
import type { Arguments } from "../../arguments.ts";
import { UsageError } from "../../errors.ts";
import { loadConfig } from "../../settings.ts";
import { type ClientSetup, MEMBERS_TIMEOUT_MS, setUpClient } from "./client_targets.ts";
import { parseRequest } from "./client_request.ts";
import type { CliIo } from "../../terminal/io.ts";
import { showWaiting } from "../../terminal/progress.ts";
import { isNodeId } from "../../values.ts";
import { createWaitNotice } from "../../wait_notice.ts";

export async function runClient(args: Arguments, io: CliIo): Promise<number> {
  const [first] = args.positionals;
  const isRepl = args.positionals.length === 0 ||
    (args.positionals.length === 1 && isNodeId(first ?? ""));
  if (isRepl) return await (await import("../../repl/prompt.ts")).runPrompt(args, io);

  const { command, words, node } = await parseRequest(args);
  const isJson = args.flags.has("json");
  const nodeAddress = node === undefined ? undefined : await lookUpMemberAddress(args, node, io);
  // Long-running commands show their own progress, or hand the terminal to another program.
  using spinner = command.longRunning === true ? undefined : showWaiting(io);
  // Only `lock` and `elect` handle signals, and they must never block on standard error.
  await using errors = command.handlesSignals === true ? new BufferedStderr(io) : undefined;
  const commandIo = spinner?.io ?? errors?.io ?? io;
  let reportedLeader: number | undefined;
  const setup: ClientSetup = setUpClient(args, node, {
    nodeAddress,
    onWaiting: createWaitNotice(commandIo, args),
    platform: io.platform,
    timeoutMs: command.timeoutMs,
    oneShot: command.longRunning !== true,
    ...(isJson ? {} : {
      onRedirect: (leader) => {
        if (leader !== reportedLeader) {
          commandIo.err(`${setup.isPolite ? notTheLeader(leader) : `redirecting to node ${leader}`}\n`);
        }
        reportedLeader = leader;
      },
    }),
  });
  using _client = setup.client;
  const run = await command.loadAction();
  return await run({ ...setup, io: commandIo, isJson, args }, words);
}

/** Looks up a member that the configuration does not list, or any member if DRAFTY_SERVER is set. */
async function lookUpMemberAddress(args: Arguments, node: number, io: CliIo): Promise<string | undefined> {
  const options = { oneShot: true, onWaiting: createWaitNotice(io, args) };
  if (args.variables?.has("server")) {
    using client = setUpClient(args, undefined, options).client;
    const member = (await client.status()).configuration.members.find(({ id }) => id === node);
    if (member === undefined) throw new UsageError(`unknown node ${node}; see drafty member list`);
    return formatServerAddress({ host: member.host, port: member.clientPort });
  }
  if (args.values.has("server")) return undefined;
  const { nodes } = loadConfig(args);
  if (nodes.some(({ id }) => id === node)) return undefined;
  const { client } = setUpClient(args, undefined, options);
  using _client = client;
  try {
    const { members } = await client.members({ timeoutMs: MEMBERS_TIMEOUT_MS });
    const member = members.find(({ id }) => id === node);
    return member && formatServerAddress({ host: member.host, port: member.clientPort });
  } catch {
    return undefined; // fall back to the configuration
  }
}

/**
 * Non-blocking standard error for `drafty lock`. The child program shares the stream and may fill it. A
 * blocked write would prevent both renewing the lease and terminating the program.
 */
class BufferedStderr implements AsyncDisposable {
  /** Its `err` queues messages in order and returns immediately. */
  readonly io: CliIo;
  #written = Promise.resolve();

  constructor(io: CliIo) {
    const write = (text: string) => io.printError?.(text) ?? io.err(text);
    this.io = { ...io, err: (text) => this.#written = this.#written.then(() => write(text)) };
  }

  /** Flushes the queue. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.#written;
  }
}
