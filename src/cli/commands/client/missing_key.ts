/**
 * The answer if a key does not exist.
 *
 * @module
 */
import { NOTHING_THERE } from "../../../observability/log/courtesy.ts";
import type { ActionContext } from "./client_context.ts";
import { EXIT_CODES } from "../../errors.ts";
import { keyText } from "../../formats/key_syntax.ts";

export function noSuchKey({ io, isJson, isPolite }: ActionContext, key: Uint8Array, space = ""): number {
  if (!isJson) io.err(isPolite ? `${NOTHING_THERE}\n` : `no such key: ${keyText(space, key)}\n`);
  return EXIT_CODES.no;
}
