/**
 * Makes a store for a command that has a client.
 *
 * @module
 */
import { Client, ForbiddenError, runtimePlatform, StoreCalls } from "../../../client/mod.ts";
import { firstAnswerOptions } from "./client_targets.ts";
import type { ActionContext } from "./client_context.ts";

/** @param space "" for plain keys, else the name of a database */
export function storeOf(context: Pick<ActionContext, "client">, space = ""): Client {
  const store = new Client(callsOf(context));
  return space === "" ? store : store.database(space);
}

export function callsOf({ client }: Pick<ActionContext, "client">): StoreCalls {
  return new StoreCalls(client, runtimePlatform());
}

/** Fails soon if there is no leader. */
export async function requireCluster(context: ActionContext): Promise<void> {
  const options = firstAnswerOptions(context.given);
  if (options !== undefined) await context.client.members(options);
}

/** For requests that only a hint needs: a token that may not make them gets no hint, and no error. */
export function ignoreForbidden(error: unknown): undefined {
  if (!(error instanceof ForbiddenError)) throw error;
}
