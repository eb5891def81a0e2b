/**
 * The errors of a node that is too old for a request.
 *
 * @module
 */
import type { SettingChange } from "../../packraft/mod.ts";
import { ClientError, FailedPreconditionError, ForbiddenError, RequestError } from "./errors.ts";

/**
 * Returns the error to throw for a valid command or query that has failed: one that says to upgrade if the
 * node could not parse the request, and otherwise `error`.
 */
export function explainOldNode(error: unknown, name: string, fields: object): unknown {
  const isUnknown = (error instanceof ClientError && error.reason === "unknownCommand") ||
    (isUnknownTo020(name, fields) && isUnparsedBy020(error));
  if (!isUnknown) return error;
  return new FailedPreconditionError(
    "this needs a newer drafty than the cluster runs; upgrade the nodes first",
    "levelTooLow",
  );
}

/** Whether a request failed because it needs newer nodes, or a feature level that is yet to be reached. */
export function needsUpgrade(error: unknown): boolean {
  return error instanceof ClientError && error.reason === "levelTooLow";
}

export function isTenantChange({ name }: SettingChange): boolean {
  return name.startsWith("tenant");
}

/** Whether 0.2.0 cannot even tell which keys a request needs. */
function isUnknownTo020(name: string, { changes = [] }: { changes?: readonly SettingChange[] }): boolean {
  return name === "purge" || /tenant/i.test(name) ||
    changes.some((change) => isTenantChange(change) || change.name === "pauseMs");
}

/**
 * Whether this is how 0.2.0 refuses a query that it cannot parse, or any such request of a scoped token. A
 * later version names the key that is outside the scopes.
 */
function isUnparsedBy020(error: unknown): boolean {
  if (error instanceof RequestError) return error.message.includes("invalid query");
  return error instanceof ForbiddenError && /can only access (?!.*, not the )/s.test(error.message);
}
