/**
 * Reports a missing key.
 *
 * @module
 */
import { POLITE_NOT_FOUND } from "../../../observability/log/courtesy.ts";
import type { ActionContext } from "./client_context.ts";
import { EXIT_CODES } from "../../errors.ts";
import { formatKey } from "../../formats/key_syntax.ts";

export function noSuchKey({ io, isJson, isPolite }: ActionContext, key: Uint8Array, database = ""): number {
  if (!isJson) io.err(isPolite ? `${POLITE_NOT_FOUND}\n` : `no such key: ${formatKey(database, key)}\n`);
  return EXIT_CODES.failure;
}
