/**
 * The results of commands, as the bytes that are kept for retries.
 *
 * @module
 */
import { ATOMIC_RESULT, type AtomicResult, ByteWriter } from "../../packraft/mod.ts";
import type { Refusal } from "./numbers.ts";

const NOTHING_TO_SAY: AtomicResult = {
  status: "done",
  failed: [],
  refusal: "none",
  mutation: 0,
  deletedCount: 0,
  hasMore: false,
};

export function resultOf(result: Partial<AtomicResult>): Uint8Array {
  const writer = new ByteWriter(16);
  ATOMIC_RESULT.write(writer, { ...NOTHING_TO_SAY, ...result });
  return writer.finish();
}

export function refused(refusal: Refusal, mutation = 0): Uint8Array {
  return resultOf({ status: "refused", refusal, mutation });
}

/** Made once, because most commands end so. */
export const DONE = resultOf({});
/** This version does not understand the command. Nothing was done. */
export const NOT_UNDERSTOOD = refused("notUnderstood");
