/**
 * The certificate and the key of a node, and the authorities that it trusts, as the configured files hold them.
 *
 * @module
 */
import type { KeyObject, X509Certificate } from "node:crypto";
import {
  type CertifiedName,
  DraftyError,
  issuersOf,
  nameInCertificate,
  pemsIn,
  wordsOfName,
} from "../../../../packraft/mod.ts";
import { unfitnessOf } from "./certificate_validation.ts";
import { readPrivateText } from "../fs/private_files.ts";

/** Loaded with this file, which only a node with TLS needs: no command should wait for it. */
const { createPrivateKey, X509Certificate: Certificate } = await import("node:crypto");

/** The paths of the files. */
export interface CredentialPaths {
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
}

export interface Credentials {
  /** The certificates of the authorities, in PEM. */
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
  /** When the certificate of the node ends, or its authority if that is earlier; in milliseconds since 1970. */
  readonly endsMs: number;
  /** Whether it is the authority. Then a renewal by the same one does not help. */
  readonly endsWithAuthority?: boolean;
}

export type CredentialsErrorCode = "badCertificate";

/** A file of `[tls]` cannot be used. */
export class CredentialsError extends DraftyError {
  override readonly name = "CredentialsError";
  override readonly code: CredentialsErrorCode = "badCertificate";
  override readonly fault = "operator";
}

/**
 * Reads the files. Checks all that would else only show when no other node listens to this one.
 *
 * @throws {CredentialsError | ConfigError}
 */
export function readCredentials(paths: CredentialPaths, owner: CertifiedName, nowMs: number): Credentials {
  const key = readPrivateText(
    paths.key,
    "each node has a key of its own, which is made with its certificate",
  );
  const [ca, cert] = [certificatesAt(paths.ca), certificatesAt(paths.cert)];
  const authorities = certificatesIn(ca, paths.ca);
  const [own] = certificatesIn(cert, paths.cert) as [X509Certificate];
  const problem = problemOf(own, owner, nowMs);
  if (problem !== undefined) throw new CredentialsError(`tls.cert ${paths.cert}: ${problem}`);
  if (!own.checkPrivateKey(privateKeyIn(key, paths.key))) {
    throw new CredentialsError(
      `tls.key ${paths.key} is not the key of the certificate in ${paths.cert}; give the two files that were made together`,
    );
  }
  const issuers = issuersOf(own, authorities);
  if (issuers.length === 0) {
    throw new CredentialsError(
      `tls.cert ${paths.cert} is not from an authority in ${paths.ca}; give a certificate that is, or add ` +
        "its authority, also an intermediate one (it has to sign with P-256, P-384, Ed25519, or RSA without PSS)",
    );
  }
  const authorityEndsMs = lastEndMsOf(issuers);
  if (authorityEndsMs < nowMs) {
    throw new CredentialsError(
      `tls.ca ${paths.ca}: the authority of ${paths.cert} ended on ${
        new Date(authorityEndsMs).toISOString()
      }; ` +
        "make a new authority, and new certificates with it",
    );
  }
  const endsMs = Math.min(Date.parse(own.validTo), authorityEndsMs);
  return { ca, cert, key, endsMs, endsWithAuthority: endsMs === authorityEndsMs };
}

/** When the last of these certificates ends. */
export function lastEndMsOf(certificates: readonly X509Certificate[]): number {
  return Math.max(...certificates.map(({ validTo }) => Date.parse(validTo)));
}

function problemOf(own: X509Certificate, owner: CertifiedName, nowMs: number): string | undefined {
  const name = nameInCertificate(own.subjectAltName);
  if (name?.cluster !== owner.cluster || name.node !== owner.node) {
    const whose = name === undefined ? "names no node" : `is that of ${wordsOfName(name)}`;
    return `the certificate ${whose}, and this is ${wordsOfName(owner)}; give each node its own`;
  }
  if (Date.parse(own.validTo) < nowMs) return `the certificate ended on ${own.validTo}; make a new one`;
  if (Date.parse(own.validFrom) > nowMs) {
    return `the certificate begins on ${own.validFrom} only; is the clock of this machine right?`;
  }
  return unfitnessOf(own);
}

/** @throws {CredentialsError} if there is none */
export function certificatesIn(text: string, path: string): X509Certificate[] {
  try {
    const found = pemsIn(text).map((pem) => new Certificate(pem));
    if (found.length > 0) return found;
  } catch {
    // It looks like one, and is none.
  }
  throw new CredentialsError(
    `${path} holds no certificate; give a file in PEM, with BEGIN CERTIFICATE in it`,
  );
}

function privateKeyIn(text: string, path: string): KeyObject {
  try {
    return createPrivateKey(text);
  } catch {
    // Not the words of the error: they may quote the file.
    throw new CredentialsError(
      `tls.key ${path} holds no key that drafty can read; give one in PEM, as drafty cert node writes it: ` +
        "without a password, a byte order mark or indented lines",
    );
  }
}

/**
 * The certificates of a file, and nothing else. TLS silently skips one that does not begin a line, as after a byte order
 * mark. The checks here would pass, and no handshake.
 */
function certificatesAt(path: string): string {
  const text = textOf(path);
  const pems = pemsIn(text);
  if (text.split(/-----BEGIN CERTIFICATE(?! REQUEST)/).length - 1 > pems.length) {
    throw new CredentialsError(`${path} has a certificate without its end; copy the whole file again`);
  }
  return pems.map((pem) => `${pem}\n`).join("");
}

function textOf(path: string): string {
  try {
    return Deno.readTextFileSync(path);
  } catch (error) {
    const why = error instanceof Deno.errors.NotFound
      ? "there is no such file"
      : String(error).split("\n")[0];
    throw new CredentialsError(`${path} cannot be read: ${why}; see [tls] in the configuration`);
  }
}
