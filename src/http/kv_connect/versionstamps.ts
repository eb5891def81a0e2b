/**
 * Versionstamps as bytes: eight for the version, most significant first, and two zeros.
 *
 * @module
 */
import { versionToCheck } from "../../client/store/atomic_operation.ts";

const VERSIONSTAMP_BYTES = 10;

/**
 * The version that a check asks for. 0 for empty bytes, which mean that the key must not exist. Undefined if the bytes
 * are no versionstamp.
 */
export function checkedVersionOf(versionstamp: Uint8Array): number | undefined {
  if (versionstamp.length === 0) return 0;
  if (versionstamp.length !== VERSIONSTAMP_BYTES) return undefined;
  return versionToCheck(versionstamp.toHex());
}
