/**
 * Checks that a certificate is from an authority of the cluster, without relying on the runtime's verdict. As a client,
 * Deno 2.9 checks no signature in a chain that has a certificate of X.509 version 1 or 2. Whoever knows the name of the
 * authority could then pose as a node, and get tokens and the log.
 *
 * There are no authorities in between: one that signs certificates has to be trusted itself.
 *
 * @module
 */

const PEM = /-----BEGIN CERTIFICATE-----[^]+?-----END CERTIFICATE-----/g;
/** In DER: the first field of what is signed, if the version is 3. */
const VERSION_3 = [0xa0, 0x03, 0x02, 0x01, 0x02];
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
 * Whether one of the authorities has signed the certificate, and it is of version 3. With an older one, Deno does not
 * check that the other side has its key. Never throws: the certificate may be a stranger's.
 */
export function isIssuedBy<Key>(
  certificate: ParsedCertificate<Key>,
  authorities: readonly ParsedCertificate<Key>[],
): boolean {
  return isVersion3(certificate.raw) && authorities.some((authority) => {
    try {
      return certificate.verify(authority.publicKey);
    } catch {
      return false; // the signature is not even well-formed
    }
  });
}

/** A certificate is a sequence, and so is its first part, which is what is signed. */
function isVersion3(der: Uint8Array): boolean {
  const contentOf = (at: number) => at + 2 + Math.max(0, (der[at + 1] ?? 0) - LONG_LENGTH);
  const first = contentOf(contentOf(0));
  return VERSION_3.every((byte, at) => der[first + at] === byte);
}
