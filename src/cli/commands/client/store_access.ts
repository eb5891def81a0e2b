/**
 * Wraps a command's RPC client in the key-value API.
 *
 * @module
 */
import { Client, ForbiddenError, type ReadAge, RpcCalls, runtimePlatform } from "../../../client/mod.ts";
import { probeOptions } from "./client_targets.ts";
import type { ActionContext } from "./client_context.ts";

/** @param database "" for plain keys */
export function createStore(context: Pick<ActionContext, "client">, database = ""): Client {
  const store = new Client(createStoreCalls(context));
  return database === "" ? store : store.database(database);
}

export function createStoreCalls({ client }: Pick<ActionContext, "client">): RpcCalls {
  return new RpcCalls(client, runtimePlatform());
}

/** Fails fast if there is no leader. */
export async function requireCluster(context: ActionContext): Promise<void> {
  const options = probeOptions(context.args);
  if (options !== undefined) await context.client.members(options);
}

/** For optional requests, such as those behind hints, that a restricted token may not be allowed to make. */
export function ignoreForbidden(error: unknown): undefined {
  if (!(error instanceof ForbiddenError)) throw error;
}

export function printStaleness(io: ActionContext["io"], { appliedIndex, ageMs }: ReadAge): void {
  const age = ageMs === undefined ? "staleness unknown" : `at most ${ageMs} ms stale`;
  io.err(`as of log index ${appliedIndex}, ${age}\n`);
}
