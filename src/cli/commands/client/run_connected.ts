/**
 * Runs a client command outside the REPL, on a connection of its own.
 *
 * @module
 */
import { notTheLeader } from "../../../observability/log/courteous_replies.ts";
import { isFromVariable } from "../../arguments.ts";
import type { Invocation } from "../../command.ts";
import { UsageError } from "../../errors.ts";
import type { ClientArguments } from "../../options.ts";
import { loadConfig } from "../../settings.ts";
import type { CliIo } from "../../terminal/io.ts";
import { showWaiting } from "../../terminal/progress.ts";
import { createWaitNotice } from "../../wait_notice.ts";
import { clientAddress, type Connection, MEMBERS_TIMEOUT_MS, setUpClient } from "./connection.ts";
import { runOnConnection, staysOnNode } from "./selected_node.ts";

export async function runConnected(invocation: Invocation, io: CliIo): Promise<number> {
  const { command } = invocation;
  const args: ClientArguments = invocation.args;
  const { node } = args;
  const nodeAddress = node === undefined ? undefined : await lookUpMemberAddress(args, node, io);
  // No spinner for long-running commands: they show their own progress, or hand the terminal to another
  // program.
  using spinner = command.longRunning === true ? undefined : showWaiting(io);
  // Buffer standard error for a command that handles signals (only `lock`). A blocking write would keep it
  // from reacting to them.
  await using errors = command.handlesSignals === true ? new BufferedStderr(io) : undefined;
  const commandIo = spinner?.io ?? errors?.io ?? io;
  let reportedLeader: number | undefined;
  using connection: Connection = setUpClient(args, node, {
    nodeAddress,
    staysOnNode: staysOnNode(invocation),
    onWaiting: createWaitNotice(commandIo, args),
    platform: io.platform,
    timeoutMs: command.timeoutMs,
    oneShot: command.longRunning !== true,
    onRedirect(leader) {
      // Redirects to the leader are routine. Report them only if the user selected a node, or is studying
      // Raft (the `client` prefix or polite mode).
      const isOfInterest = invocation.hasClientPrefix || node !== undefined || connection.isPolite;
      if (!isOfInterest || args.json || leader === reportedLeader) return;
      commandIo.err(`${connection.isPolite ? notTheLeader(leader) : `redirecting to node ${leader}`}\n`);
      reportedLeader = leader;
    },
  });
  return await runOnConnection(invocation, commandIo, connection);
}

/**
 * Asks the cluster for the client address of `node`, if the configuration does not list that node or
 * DRAFTY_SERVER is set. Resolves to undefined if no lookup is needed, or if the lookup through the configured
 * nodes finds nothing.
 */
async function lookUpMemberAddress(args: ClientArguments, node: number, io: CliIo) {
  const isNode = ({ id }: { id: number }) => id === node;
  if (args.server ? !isFromVariable(args, "server") : loadConfig(args).nodes.some(isNode)) return undefined;
  using connection = setUpClient(args, undefined, { oneShot: true, onWaiting: createWaitNotice(io, args) });
  const { members } = args.server
    ? (await connection.rpc.status()).configuration
    : await connection.rpc.members({ timeoutMs: MEMBERS_TIMEOUT_MS }).catch(() => ({ members: [] }));
  const member = members.find(isNode);
  if (args.server && !member) throw new UsageError(`unknown node ${node}; see drafty member list`);
  return member && clientAddress(member);
}

/**
 * Non-blocking standard error for `drafty lock`. The child program shares the stream and may fill it. A
 * blocked write would prevent both renewing the lease and terminating the program.
 */
class BufferedStderr implements AsyncDisposable {
  /** A copy of the original `io` whose `err` queues messages in order and returns immediately. */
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
