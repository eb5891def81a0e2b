/**
 * Verifies that a cluster CA issued a certificate, independently of the runtime. Deno 2.9.6's TLS client
 * skips checks for certificates that it cannot parse:
 *
 * - If the chain contains an X.509 v1 or v2 certificate, it verifies no signature. An attacker who knows the
 *   CA's name could impersonate a node.
 * - For such a certificate, or a malformed one, it does not verify that the server holds the private key. An
 *   attacker could append a byte to a node's certificate and impersonate that node.
 *
 * A certificate is therefore accepted only in the exact DER encoding that the CA produced:
 *
 * ```text
 * SEQUENCE { SEQUENCE { [0] version, INTEGER serial, SEQUENCE algorithm, ... }, SEQUENCE algorithm, BIT STRING }
 *            tbsCertificate (signed)                                            must be identical   signature
 * ```
 *
 * Intermediate CAs are not followed: the issuer must be trusted directly.
 *
 * @module
 */
import { compareBytes } from "../bytes/byte_order.ts";

const PEM = /-----BEGIN CERTIFICATE-----[^]+?-----END CERTIFICATE-----/g;
const PRIVATE_KEY_PEM = /-----BEGIN ([A-Z ]*PRIVATE KEY)-----[^]+?-----END \1-----/;
const TAG = { sequence: 0x30, version: 0xa0, integer: 0x02, bitString: 0x03 } as const;
/** The contents of the version field in X.509 v3. */
const VERSION_3 = Uint8Array.of(TAG.integer, 1, 2);
/** Marks a DER long-form length, whose low bits count the length bytes that follow. */
const LONG_LENGTH = 0x80;

/** The required subset of `X509Certificate` from `node:crypto`. */
export interface ParsedCertificate<Key> {
  /** The certificate in DER. */
  readonly raw: Uint8Array;
  /** The subject's public key. */
  readonly publicKey: Key;
  /** Whether `key` verifies the certificate's signature. */
  verify(key: Key): boolean;
}

/** Splits a PEM bundle into its certificates, without blank lines or indentation. */
export function splitPemCertificates(text: string): string[] {
  return (text.match(PEM) ?? []).map(trimLines);
}

/**
 * Returns only the private key of a PEM file, without blank lines or indentation, or "" if it has none.
 * Templates add blank lines, and some tools put the certificate in the same file. OpenSSL accepts both, but
 * Deno does not.
 */
export function extractPemPrivateKey(text: string): string {
  const [block] = text.match(PRIVATE_KEY_PEM) ?? [];
  return block === undefined ? "" : `${trimLines(block)}\n`;
}

function trimLines(block: string): string {
  const lines = block.split("\n").map((line) => line.trim());
  return lines.filter((line) => line !== "").join("\n");
}

/**
 * Returns the parsed peer certificate and its issuers, or `undefined` unless a CA in the PEM bundle `ca`
 * issued it. The caller must check the validity periods of both, because Deno ignores the CA's.
 *
 * @param read parses DER or PEM into an `X509Certificate`; may throw
 */
export function verifyCertificate<Certificate extends ParsedCertificate<unknown>>(
  read: (from: Uint8Array | string) => Certificate,
  der: Uint8Array,
  ca: string,
): { readonly certificate: Certificate; readonly issuers: readonly Certificate[] } | undefined {
  try {
    const certificate = read(der);
    const issuers = findIssuers(certificate, splitPemCertificates(ca).map(read));
    return issuers.length === 0 ? undefined : { certificate, issuers };
  } catch {
    return undefined;
  }
}

/** Returns the CAs that issued `certificate`. There can be several if a CA was renewed with the same key. */
export function findIssuers<Certificate extends ParsedCertificate<unknown>>(
  certificate: Certificate,
  cas: readonly Certificate[],
): Certificate[] {
  return cas.filter((ca) => isIssuedBy(certificate, [ca]));
}

/** Whether one of the CAs issued this exact certificate. Never throws, since the input is untrusted. */
export function isIssuedBy<Key>(
  certificate: ParsedCertificate<Key>,
  cas: readonly ParsedCertificate<Key>[],
): boolean {
  return isWellFormed(certificate.raw) && cas.some((ca) => {
    try {
      return certificate.verify(ca.publicKey);
    } catch {
      return false; // malformed signature
    }
  });
}

/**
 * Whether the certificate is X.509 v3 and its unsigned parts, other than the signature, are not malleable.
 */
function isWellFormed(der: Uint8Array): boolean {
  const [whole, after] = parseDer(der, TAG.sequence);
  const [signed, algorithm, signature, rest] = parseDer(whole, TAG.sequence, TAG.sequence, TAG.bitString);
  const [version, , signedAlgorithm] = parseDer(signed, TAG.version, TAG.integer, TAG.sequence);
  if (version === undefined || algorithm === undefined || signedAlgorithm === undefined) return false;
  // A bit string's first byte is its number of unused bits, which must be 0 for the signature.
  return after?.length === 0 && rest?.length === 0 && signature?.[0] === 0 &&
    compareBytes(version, VERSION_3) === 0 && compareBytes(algorithm, signedAlgorithm) === 0;
}

/**
 * Parses consecutive DER elements with the given `tags` from the start of `bytes`. Returns each element's
 * contents, followed by the remaining bytes. Returns `[]` if a tag differs or a length is not valid DER.
 */
function parseDer(bytes: Uint8Array | undefined, ...tags: readonly number[]): (Uint8Array | undefined)[] {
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
