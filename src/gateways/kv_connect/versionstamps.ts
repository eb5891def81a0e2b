/**
 * Versionstamps as bytes: eight for the version, most significant first, and two zeros.
 *
 * @module
 */
const VERSIONSTAMP_BYTES = 10;
const TWO_TO_32 = 2 ** 32;

/**
 * The version that a check asks for. 0 for empty bytes, which mean that the key must not exist. Undefined if the bytes
 * are no versionstamp.
 */
export function checkedVersionOf(versionstamp: Uint8Array): number | undefined {
  if (versionstamp.length === 0) return 0;
  if (versionstamp.length !== VERSIONSTAMP_BYTES) return undefined;
  const view = new DataView(versionstamp.buffer, versionstamp.byteOffset, VERSIONSTAMP_BYTES);
  const version = view.getUint32(0) * TWO_TO_32 + view.getUint32(4);
  // A valid versionstamp that is not from this store. It becomes a version later than all that the store will ever
  // give, so that the check fails. Zero would mean that the key must not exist.
  const isOurs = version > 0 && Number.isSafeInteger(version) && view.getUint16(8) === 0;
  return isOurs ? version : Number.MAX_SAFE_INTEGER;
}
