/**
 * Certificates for tests.
 *
 * @module
 */
import { X509Certificate } from "node:crypto";
import * as x509 from "@peculiar/x509";
import type { CertifiedName } from "../../../packraft/mod.ts";
import {
  issue,
  type KeyPair,
  makeAuthority,
} from "../../../src/cli/commands/security/certificate_authority.ts";
import type { Credentials } from "../../../src/platform/deno/tls/credentials.ts";
import { TlsIdentity } from "../../../src/platform/deno/tls/tls.ts";

export const CLUSTER = "home";
const DAY_MS = 24 * 60 * 60 * 1_000;

export const HOME = await makeAuthority({ nowMs: Date.now(), days: 10 });
export const FOREIGN = await makeAuthority({ nowMs: Date.now(), days: 10 });

export interface Wish {
  readonly authority?: KeyPair;
  /** When it begins, in days from now. It lasts for two days. */
  readonly fromDay?: number;
}

export function certified(
  name: CertifiedName,
  { authority = HOME, fromDay = 0 }: Wish = {},
): Promise<KeyPair> {
  return issue(authority, name, ["localhost"], { nowMs: Date.now() + fromDay * DAY_MS, days: 2 });
}

/** A stranger's own work: it names the authority as its issuer, and claims to be of X.509 version 1. */
export async function forged(name: CertifiedName): Promise<KeyPair> {
  const { cert, key } = await certified(name, { authority: { cert: HOME.cert, key: FOREIGN.key } });
  const der = new Uint8Array(new X509Certificate(cert).raw).toHex().replace("a003020102", "a003020100");
  return { cert: new X509Certificate(Uint8Array.fromHex(der)).toString(), key };
}

/** From the trusted authority, but for servers only, as tools for web servers make them. */
export function serverOnly(name: CertifiedName): Promise<KeyPair> {
  return altered(name, { extension: new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.serverAuth]) });
}

/** From the trusted authority, but with another hash, or with an extension that is new or replaces the usual one. */
export async function altered(
  name: CertifiedName,
  { extension, hash = "SHA-256" }: { extension?: x509.Extension; hash?: string },
): Promise<KeyPair> {
  const { cert, key } = await certified(name);
  const usual = new x509.X509Certificate(cert);
  const algorithm = { name: "ECDSA", namedCurve: "P-256", hash };
  const made = await x509.X509CertificateGenerator.create({
    subject: usual.subject,
    issuer: usual.issuer,
    notBefore: usual.notBefore,
    notAfter: usual.notAfter,
    publicKey: usual.publicKey,
    signingAlgorithm: algorithm,
    signingKey: await crypto.subtle.importKey(
      "pkcs8",
      x509.PemConverter.decodeFirst(HOME.key),
      algorithm,
      false,
      ["sign"],
    ),
    extensions: [
      ...usual.extensions.filter(({ type }) => type !== extension?.type),
      ...extension ? [extension] : [],
    ],
  });
  return { cert: made.toString("pem"), key };
}

export function credentials(pair: KeyPair, ca = HOME.cert): Credentials {
  return { ca, ...pair, endsMs: 0 };
}

export async function identityOf(name: CertifiedName, wish?: Wish): Promise<TlsIdentity> {
  return new TlsIdentity(credentials(await certified(name, wish)));
}
