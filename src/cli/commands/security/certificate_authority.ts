/**
 * A minimal private certificate authority (CA) for one cluster.
 *
 * @module
 */
import "reflect-metadata"; // must precede @peculiar/x509
import {
  AuthorityKeyIdentifierExtension,
  BasicConstraintsExtension,
  ExtendedKeyUsage,
  ExtendedKeyUsageExtension,
  type JsonGeneralNames,
  KeyUsageFlags,
  KeyUsagesExtension,
  PemConverter,
  SubjectAlternativeNameExtension,
  SubjectKeyIdentifierExtension,
  X509Certificate,
  X509CertificateGenerator,
} from "@peculiar/x509";
import { type CertificateIdentity, formatIdentityUri } from "../../../../packraft/mod.ts";

const ALGORITHM = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" } as const;
const SERIAL_BYTES = 16;
const DAY_MS = 24 * 60 * 60 * 1_000;
/** How far a certificate's start of validity is moved into the past, to allow for clock skew. */
const BACKDATE_MS = 60 * 60 * 1_000;

/** A certificate and its private key, both in PEM. */
export interface KeyPair {
  readonly cert: string;
  readonly key: string;
}

/** A validity period that starts at `nowMs` (Unix time). */
export interface Validity {
  readonly nowMs: number;
  readonly days: number;
}

export async function createCa(validity: Validity): Promise<KeyPair> {
  const keys = await crypto.subtle.generateKey(ALGORITHM, true, ["sign", "verify"]);
  const serial = serialNumber();
  const certificate = await X509CertificateGenerator.createSelfSigned({
    ...validityDates(validity),
    serialNumber: serial,
    // The serial number makes the name unique, so that the old and new CA can be told apart during a
    // rotation.
    name: [{ CN: [`drafty CA ${serial.slice(0, 8)}`] }],
    signingAlgorithm: ALGORITHM,
    keys,
    extensions: [
      new BasicConstraintsExtension(true, 0, true),
      new KeyUsagesExtension(KeyUsageFlags.keyCertSign | KeyUsageFlags.cRLSign, true),
      await SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  });
  return { cert: toPem(certificate), key: await keyPem(keys.privateKey) };
}

/**
 * Issues a node certificate for `hosts`, or a client certificate without hosts. Reuses `oldKey` if provided.
 */
export async function issue(
  ca: KeyPair,
  name: CertificateIdentity,
  hosts: readonly string[],
  validity: Validity,
  oldKey?: string,
): Promise<KeyPair> {
  const issuer = new X509Certificate(ca.cert);
  const signingKey = await importPrivateKey(ca.key);
  const keys = oldKey === undefined
    ? await crypto.subtle.generateKey(ALGORITHM, true, ["sign", "verify"])
    : await importKeyPair(oldKey);
  const isNode = name.node !== undefined;
  const certificate = await X509CertificateGenerator.create({
    ...validityDates(validity),
    serialNumber: serialNumber(),
    // The subject is only informational. The identity is the URI in the subject alternative name below.
    subject: [{ CN: [name.node === undefined ? "drafty client" : `drafty node ${name.node}`] }],
    issuer: issuer.subjectName.toJSON(),
    signingAlgorithm: ALGORITHM,
    publicKey: keys.publicKey,
    signingKey,
    extensions: [
      new BasicConstraintsExtension(false, undefined, true),
      new KeyUsagesExtension(KeyUsageFlags.digitalSignature, true),
      // Only node certificates get serverAuth, so that a client certificate cannot impersonate a server.
      new ExtendedKeyUsageExtension([
        ExtendedKeyUsage.clientAuth,
        ...(isNode ? [ExtendedKeyUsage.serverAuth] : []),
      ]),
      new SubjectAlternativeNameExtension([
        { type: "url", value: formatIdentityUri(name) },
        ...hosts.map(hostName),
      ]),
      await SubjectKeyIdentifierExtension.create(keys.publicKey),
      await AuthorityKeyIdentifierExtension.create(issuer.publicKey),
    ],
  });
  return { cert: toPem(certificate), key: await keyPem(keys.privateKey) };
}

/** Whether `pem` is an ECDSA P-256 private key in PKCS #8 PEM, the only supported kind. */
export function isUsableKey(pem: string): Promise<boolean> {
  return Promise.try(() => importPrivateKey(pem)).then(() => true, () => false);
}

function importPrivateKey(pem: string): Promise<CryptoKey> {
  return crypto.subtle.importKey("pkcs8", PemConverter.decodeFirst(pem), ALGORITHM, true, ["sign"]);
}

async function importKeyPair(pem: string): Promise<CryptoKeyPair> {
  const privateKey = await importPrivateKey(pem);
  const { kty, crv, x, y } = await crypto.subtle.exportKey("jwk", privateKey);
  const publicKey = await crypto.subtle.importKey("jwk", { kty, crv, x, y }, ALGORITHM, true, ["verify"]);
  return { privateKey, publicKey };
}

function hostName(host: string): JsonGeneralNames[number] {
  const isAddress = host.includes(":") || /^[\d.]+$/.test(host);
  return { type: isAddress ? "ip" : "dns", value: host };
}

function validityDates({ nowMs, days }: Validity): { notBefore: Date; notAfter: Date } {
  return { notBefore: new Date(nowMs - BACKDATE_MS), notAfter: new Date(nowMs + days * DAY_MS) };
}

function serialNumber(): string {
  const bytes = crypto.getRandomValues(new Uint8Array(SERIAL_BYTES));
  bytes[0] = (bytes[0] ?? 0) & 0x7f | 0x40; // a positive number without leading zeros
  return bytes.toHex();
}

function toPem(certificate: X509Certificate): string {
  return `${certificate.toString("pem")}\n`;
}

async function keyPem(key: CryptoKey): Promise<string> {
  return `${PemConverter.encode(await crypto.subtle.exportKey("pkcs8", key), "PRIVATE KEY")}\n`;
}
