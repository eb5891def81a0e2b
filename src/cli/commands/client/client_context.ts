/**
 * Types shared by the client commands.
 *
 * @module
 */
import type { ClientOptions, RpcClient } from "../../../client/mod.ts";
import type { Arguments } from "../../arguments.ts";
import type { Command, CommandText } from "../../command.ts";
import type { Credentials } from "./credentials.ts";
import type { Target } from "../../../observability/diagnostics/mod.ts";
import type { CliIo } from "../../terminal/io.ts";

export interface ActionContext {
  /** Connects to the selected node, or to any node if none was selected. */
  readonly client: RpcClient;
  readonly credentials: Credentials;
  /** The client's nodes, for commands that query each one. */
  readonly targets: readonly Target[];
  /** The expected cluster; empty to accept any. */
  readonly cluster: NonNullable<ClientOptions["cluster"]>;
  /** Whether `--node` or `--server` selected one node. */
  readonly isSingleNode: boolean;
  /** Whether to use the courteous classroom wording. */
  readonly isPolite: boolean;
  readonly timeoutMs: number;
  readonly io: CliIo;
  readonly isJson: boolean;
  readonly args: Pick<Arguments, "flags" | "values">;
}

/** Runs a command. Resolves to the exit code. */
export type Action = (context: ActionContext, words: readonly string[]) => Promise<number>;

/** A command that runs as `drafty COMMAND`, as `drafty client COMMAND` and in the REPL. */
export interface ClientCommand extends CommandText {
  /** Parameter names. `N` is the ID of the node to contact. */
  readonly parameters: readonly string[];
  /** Overrides the default timeout. */
  readonly timeoutMs?: number;
  /** Whether the command keeps its connection open for multiple requests. */
  readonly longRunning?: boolean;
  /** Why the command is unavailable in the REPL, or in the REPL with `--json`. */
  readonly unavailableInRepl?: string;
  readonly unavailableInJsonRepl?: string;
  readonly loadAction: () => Promise<Action>;
  /** Replaces the action when the command is run as `drafty COMMAND`. */
  readonly load?: Command["load"];
}
