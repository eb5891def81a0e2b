/**
 * Checks that a certificate is from an authority of the cluster, without relying on the runtime's verdict. As a client,
 * Deno 2.9 forgives what it cannot read, and then leaves out a check:
 *
 * - In a chain with a certificate of X.509 version 1 or 2, it checks no signature. Whoever knows the name of the
 *   authority could pose as a node.
 * - For such a certificate, or one that is badly encoded, it does not check that the server has the key. Whoever has
 *   seen a node's certificate could add a byte to it, and pose as that node.
 *
 * So a certificate counts only in the form that its authority gave it. In DER, with a tag and a length for each part:
 *
 * ```text
 * SEQUENCE { SEQUENCE { [0] version, INTEGER serial, SEQUENCE algorithm, ... }, SEQUENCE algorithm, BIT STRING }
 *            what is signed                                                     the same again      the signature
 * ```
 *
 * There are no authorities in between: one that signs certificates has to be trusted itself.
 *
 * @module
 */
import { compareBytes } from "../bytes/byte_order.ts";

const PEM = /-----BEGIN CERTIFICATE-----[^]+?-----END CERTIFICATE-----/g;
const TAG = { sequence: 0x30, version: 0xa0, integer: 0x02, bitString: 0x03 } as const;
/** The content of the version, if that is 3. */
const VERSION_3 = Uint8Array.of(TAG.integer, 1, 2);
/** A first byte of a length from this on says how many bytes follow. */
const LONG_LENGTH = 0x80;

/** What is needed of an `X509Certificate` of `node:crypto`. */
export interface ParsedCertificate<Key> {
  /** The certificate in DER. */
  readonly raw: Uint8Array;
  /** The key that it certifies. */
  readonly publicKey: Key;
  /** Whether this key has signed it. */
  verify(key: Key): boolean;
}

/** The certificates in a text, each in PEM. */
export function pemsIn(text: string): string[] {
  return text.match(PEM) ?? [];
}

/**
 * The certificate that the other side of a connection has shown, if an authority in `ca` has made it, and which.
 * The dates of both are the caller's to check: Deno does not look at those of an authority.
 *
 * @param read makes an `X509Certificate` of DER or PEM, and may throw
 */
export function genuineCertificate<Certificate extends ParsedCertificate<unknown>>(
  read: (from: Uint8Array | string) => Certificate,
  der: Uint8Array,
  ca: string,
): { readonly certificate: Certificate; readonly issuers: readonly Certificate[] } | undefined {
  try {
    const certificate = read(der);
    const issuers = issuersOf(certificate, pemsIn(ca).map(read));
    return issuers.length === 0 ? undefined : { certificate, issuers };
  } catch {
    return undefined;
  }
}

/** The authorities that have made the certificate. One that was renewed with its key may be there twice. */
export function issuersOf<Certificate extends ParsedCertificate<unknown>>(
  certificate: Certificate,
  authorities: readonly Certificate[],
): Certificate[] {
  return authorities.filter((authority) => isIssuedBy(certificate, [authority]));
}

/** Whether one of the authorities has made this very certificate. Never throws: it may be a stranger's. */
export function isIssuedBy<Key>(
  certificate: ParsedCertificate<Key>,
  authorities: readonly ParsedCertificate<Key>[],
): boolean {
  return isWellFormed(certificate.raw) && authorities.some((authority) => {
    try {
      return certificate.verify(authority.publicKey);
    } catch {
      return false; // the signature is not even well-formed
    }
  });
}

/** Whether it is of version 3, and nothing but the signature itself could be another without breaking that. */
function isWellFormed(der: Uint8Array): boolean {
  const [whole, after] = partsOf(der, TAG.sequence);
  const [signed, algorithm, signature, rest] = partsOf(whole, TAG.sequence, TAG.sequence, TAG.bitString);
  const [version, , signedAlgorithm] = partsOf(signed, TAG.version, TAG.integer, TAG.sequence);
  if (version === undefined || algorithm === undefined || signedAlgorithm === undefined) return false;
  return after?.length === 0 && rest?.length === 0 && signature?.[0] === 0 && // no unused bits
    compareBytes(version, VERSION_3) === 0 && compareBytes(algorithm, signedAlgorithm) === 0;
}

/** The contents of the first parts, and then what follows them. Nothing, unless tags and lengths are as DER has them. */
function partsOf(bytes: Uint8Array | undefined, ...tags: readonly number[]): (Uint8Array | undefined)[] {
  const parts = [];
  for (const tag of tags) {
    const [found, first = 0, high = 0, low = 0] = bytes?.subarray(0, 4) ?? [];
    const lengthBytes = Math.max(0, first - LONG_LENGTH);
    const length = [first, high, 256 * high + low][lengthBytes] ?? Infinity;
    const isShortest = lengthBytes === (length < LONG_LENGTH ? 0 : length < 256 ? 1 : 2);
    const end = 2 + lengthBytes + length;
    if (bytes === undefined || found !== tag || !isShortest || end > bytes.length) return [];
    parts.push(bytes.subarray(end - length, end));
    bytes = bytes.subarray(end);
  }
  return [...parts, bytes];
}
