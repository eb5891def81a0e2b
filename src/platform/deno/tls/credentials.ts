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
import { readPrivateText } from "../fs/private_files.ts";

const CURVES = ["prime256v1", "secp384r1", "secp521r1"];
const LEAST_RSA_BITS = 2_048;
/** Object identifiers in DER (RFC 5280, 4.2.1.12): of the list of a certificate's uses, and of the two that a node has. */
const LIST_OF_USES = "0603551d25";
const USES = { servers: "06082b06010505070301", clients: "06082b06010505070302" };
/** The mark of a critical extension, after another identifier than those of uses, names and constraints. */
const UNKNOWN_CRITICAL = /^(..)*?(?<!0603551d(0f|11|13|1e|1f|25))0101ff04/;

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

/**
 * Whether a node can use a certificate: as a server and as a client, with what Deno's TLS knows.
 *
 * Open connections outlive a renewal. So an unfit certificate would seem to work, and the cluster would fall apart weeks
 * later.
 *
 * What is wrong with the certificate, and what to give instead; undefined if it is fit.
 */
function unfitnessOf(own: X509Certificate): string | undefined {
  const refusal = refusalOf(own);
  if (refusal !== undefined) return `the certificate ${refusal}`;
  if (isUsable(own.publicKey)) return undefined;
  return "the key of the certificate is of a kind that TLS cannot use here; give one of P-256, P-384, P-521, Ed25519, " +
    `or RSA with at least ${LEAST_RSA_BITS} bits and without PSS`;
}

/** Why other nodes would refuse it. */
function refusalOf(own: X509Certificate): string | undefined {
  if (own.ca) return "is that of an authority; give one with CA:FALSE";
  const { signatureAlgorithm = "" } = own as { signatureAlgorithm?: string }; // newer than Deno's types
  if (/sha1/i.test(signatureAlgorithm)) return "is signed with SHA-1; give one with SHA-256";
  // Deno does not tell the extensions. Four bytes are there by chance in one certificate of ten million.
  const has = (identifier: string) => own.raw.includes(identifier, 0, "hex");
  if (UNKNOWN_CRITICAL.test(own.raw.toString("hex"))) {
    return "has a critical extension that Deno does not know; give one in which only names and uses are critical";
  }
  const [missing] = Object.entries(USES).find(([, use]) => has(LIST_OF_USES) && !has(use)) ?? [];
  if (missing === undefined) return undefined;
  return `is not for ${missing}, and a node is server and client; give one with extendedKeyUsage = serverAuth, clientAuth`;
}

/** Deno takes some other keys at first, and fails only when it opens the port for HTTPS. */
function isUsable({ asymmetricKeyType: type, asymmetricKeyDetails: details }: KeyObject): boolean {
  if (type === "rsa") return (details?.modulusLength ?? 0) >= LEAST_RSA_BITS;
  return type === "ed25519" || (type === "ec" && CURVES.includes(details?.namedCurve ?? ""));
}
