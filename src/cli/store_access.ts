/**
 * Makes a store for a command that has a client.
 *
 * @module
 */
import { DraftyStore, ForbiddenError, runtimePlatform, StoreCalls } from "../client/mod.ts";
import { DEFAULT_TIMEOUT_MS } from "./client_asking.ts";
import type { ActionContext } from "./client_context.ts";

/** @param space "" for plain keys, else the name of a database */
export function storeOf(context: Pick<ActionContext, "client">, space = ""): DraftyStore {
  const store = new DraftyStore(callsOf(context));
  return space === "" ? store : store.database(space);
}

export function callsOf({ client }: Pick<ActionContext, "client">): StoreCalls {
  return new StoreCalls(client, runtimePlatform());
}

/** A command that may take minutes does not wait so long, and in silence, for a cluster that is not there. */
export async function requireCluster({ client, given }: ActionContext): Promise<void> {
  if (!given.values.has("timeout")) await client.members({ timeoutMs: DEFAULT_TIMEOUT_MS });
}

/** For what only a hint needs: a token that may not ask for it gets no hint, and no error. */
export function ignoreForbidden(error: unknown): undefined {
  if (!(error instanceof ForbiddenError)) throw error;
}
