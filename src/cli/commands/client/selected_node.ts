/**
 * Handles the case that the node selected by `--node` is down. Most commands fall back to the other nodes.
 * The rest fail with an error that names the selected node.
 *
 * @module
 */
import { formatServerAddress, UnreachableError } from "../../../client/mod.ts";
import type { Target } from "../../../diagnostics/mod.ts";
import { type Invocation, runCommand } from "../../command.ts";
import { CommandError } from "../../errors.ts";
import type { CliIo } from "../../terminal/io.ts";
import type { Connection } from "./connection.ts";
import type { Credentials } from "./credentials.ts";

/**
 * Whether a command must not fall back to another node if the selected one is down. A write means the same at
 * any node, but `get --stale --node 2` asks for the state of node 2.
 */
export function staysOnNode({ command, args }: Pick<Invocation, "command" | "args">): boolean {
  return command.isAboutNode === true || ("stale" in args && args.stale === true);
}

/**
 * Runs a command. If the command must not fall back to another node and the selected node is unreachable, the
 * error names that node instead of the cluster.
 */
export async function runOnConnection(invocation: Invocation, io: CliIo, connection: Connection) {
  try {
    return await runCommand(invocation, io, connection);
  } catch (error) {
    const { selected, credentials } = connection;
    if (!(error instanceof UnreachableError) || selected?.node === undefined || !staysOnNode(invocation)) {
      throw error;
    }
    throw await createNodeUnreachableError(selected, credentials);
  }
}

/**
 * Finds out why one node does not respond, and returns an error with the cause. The error names only that
 * node, because the others may be working.
 */
export async function createNodeUnreachableError({ node, address }: Target, { platform }: Credentials) {
  // Imported lazily to keep startup fast.
  const { diagnoseUnreachable, UNREACHABLE_MESSAGES } = await import("../../../diagnostics/mod.ts");
  const cause = UNREACHABLE_MESSAGES[await diagnoseUnreachable(address, platform)];
  return new CommandError(
    "unreachable",
    `cannot reach node ${node} at ${formatServerAddress(address)} (${cause}), and no other node was tried; ` +
      "drafty status shows them all",
  );
}
