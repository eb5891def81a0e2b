/**
 * What the commands of `drafty client` get to work with.
 *
 * @module
 */
import type { ClientOptions, RpcClient } from "../../../client/mod.ts";
import type { Arguments } from "../../arguments.ts";
import type { Command, CommandText } from "../../command.ts";
import type { Credentials } from "./credentials.ts";
import type { Target } from "../../../diagnostics/mod.ts";
import type { CliIo } from "../../terminal/io.ts";

export interface ActionContext {
  /** A client that asks any node, or the one that was named. */
  readonly client: RpcClient;
  /** Who asks. */
  readonly credentials: Credentials;
  /** The same nodes, for commands that ask each of them. */
  readonly targets: readonly Target[];
  /** The cluster that is meant; empty if any will do. */
  readonly cluster: NonNullable<ClientOptions["cluster"]>;
  /** Whether one node was named. */
  readonly isForOne: boolean;
  /** Whether the answers are polite. */
  readonly isPolite: boolean;
  readonly timeoutMs: number;
  readonly io: CliIo;
  readonly isJson: boolean;
  /** The options that belong to this command alone. */
  readonly given: Pick<Arguments, "flags" | "values">;
}

/** Runs a command. Resolves to the exit code. */
export type Action = (context: ActionContext, words: readonly string[]) => Promise<number>;

/** A request to a cluster: `drafty client COMMAND`. */
export interface ClientCommand extends CommandText {
  /** The names of the parameters. `N` is the id of the node to ask. */
  readonly parameters: readonly string[];
  /** How long to try by default, in ms, if the usual time does not fit. */
  readonly timeoutMs?: number;
  /** Whether the command sends many requests and stays connected meanwhile. */
  readonly isLong?: boolean;
  /** Why the command does not work at a prompt: at any, or only with `--json`. */
  readonly notAtPrompt?: string;
  readonly notAtJsonPrompt?: string;
  readonly loadAction: () => Promise<Action>;
  /** Replaces the action when the command is run as `drafty COMMAND`. */
  readonly load?: Command["load"];
}
