/**
 * A small private certificate authority. It makes the certificates of one cluster.
 *
 * @module
 */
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
import { type CertifiedName, uriOfName } from "../../../../packraft/mod.ts";

const ALGORITHM = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" } as const;
const SERIAL_BYTES = 16;
const DAY_MS = 24 * 60 * 60 * 1_000;
/** Certificates begin this much earlier, because the clocks of machines differ. */
const EARLY_MS = 60 * 60 * 1_000;

/** A certificate and its private key, both in PEM. */
export interface KeyPair {
  readonly cert: string;
  readonly key: string;
}

/** For how long something is valid: from `nowMs` on, in milliseconds since 1970. */
export interface Validity {
  readonly nowMs: number;
  readonly days: number;
}

/** Makes a new authority. */
export async function makeAuthority(validity: Validity): Promise<KeyPair> {
  const keys = await crypto.subtle.generateKey(ALGORITHM, true, ["sign", "verify"]);
  const serial = serialNumber();
  const certificate = await X509CertificateGenerator.createSelfSigned({
    ...termOf(validity),
    serialNumber: serial,
    // While one authority replaces another, programs have to tell them apart.
    name: [{ CN: [`drafty authority ${serial.slice(0, 8)}`] }],
    signingAlgorithm: ALGORITHM,
    keys,
    extensions: [
      new BasicConstraintsExtension(true, 0, true),
      new KeyUsagesExtension(KeyUsageFlags.keyCertSign | KeyUsageFlags.cRLSign, true),
      await SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  });
  return { cert: pemOf(certificate), key: await keyPem(keys.privateKey) };
}

/**
 * Makes a certificate for a node, which serves at `hosts`, or for a client, which has none. With an old key, the new
 * certificate is for the same one.
 */
export async function issue(
  authority: KeyPair,
  name: CertifiedName,
  hosts: readonly string[],
  validity: Validity,
  oldKey?: string,
): Promise<KeyPair> {
  const issuer = new X509Certificate(authority.cert);
  const signingKey = await privateKeyOf(authority.key);
  const keys = oldKey === undefined
    ? await crypto.subtle.generateKey(ALGORITHM, true, ["sign", "verify"])
    : await keysOf(oldKey);
  const isNode = name.node !== undefined;
  const certificate = await X509CertificateGenerator.create({
    ...termOf(validity),
    serialNumber: serialNumber(),
    // Only for people: what counts is the URI below.
    subject: [{ CN: [name.node === undefined ? "drafty client" : `drafty node ${name.node}`] }],
    issuer: issuer.subjectName.toJSON(),
    signingAlgorithm: ALGORITHM,
    publicKey: keys.publicKey,
    signingKey,
    extensions: [
      new BasicConstraintsExtension(false, undefined, true),
      new KeyUsagesExtension(KeyUsageFlags.digitalSignature, true),
      // A client's certificate must not let anybody pose as a server.
      new ExtendedKeyUsageExtension([
        ExtendedKeyUsage.clientAuth,
        ...(isNode ? [ExtendedKeyUsage.serverAuth] : []),
      ]),
      new SubjectAlternativeNameExtension([{ type: "url", value: uriOfName(name) }, ...hosts.map(hostName)]),
      await SubjectKeyIdentifierExtension.create(keys.publicKey),
      await AuthorityKeyIdentifierExtension.create(issuer.publicKey),
    ],
  });
  return { cert: pemOf(certificate), key: await keyPem(keys.privateKey) };
}

/** Whether this is a key of the kind that is made here. No other can sign, or get a certificate. */
export function isUsableKey(pem: string): Promise<boolean> {
  return Promise.try(() => privateKeyOf(pem)).then(() => true, () => false);
}

function privateKeyOf(pem: string): Promise<CryptoKey> {
  return crypto.subtle.importKey("pkcs8", PemConverter.decodeFirst(pem), ALGORITHM, true, ["sign"]);
}

async function keysOf(pem: string): Promise<CryptoKeyPair> {
  const privateKey = await privateKeyOf(pem);
  const { kty, crv, x, y } = await crypto.subtle.exportKey("jwk", privateKey);
  const publicKey = await crypto.subtle.importKey("jwk", { kty, crv, x, y }, ALGORITHM, true, ["verify"]);
  return { privateKey, publicKey };
}

function hostName(host: string): JsonGeneralNames[number] {
  const isAddress = host.includes(":") || /^[\d.]+$/.test(host);
  return { type: isAddress ? "ip" : "dns", value: host };
}

function termOf({ nowMs, days }: Validity): { notBefore: Date; notAfter: Date } {
  return { notBefore: new Date(nowMs - EARLY_MS), notAfter: new Date(nowMs + days * DAY_MS) };
}

function serialNumber(): string {
  const bytes = crypto.getRandomValues(new Uint8Array(SERIAL_BYTES));
  bytes[0] = (bytes[0] ?? 0) & 0x7f | 0x40; // a positive number without leading zeros
  return [...bytes].map((byte) => byte.toString(16).padStart(2, "0")).join("");
}

function pemOf(certificate: X509Certificate): string {
  return `${certificate.toString("pem")}\n`;
}

async function keyPem(key: CryptoKey): Promise<string> {
  return `${PemConverter.encode(await crypto.subtle.exportKey("pkcs8", key), "PRIVATE KEY")}\n`;
}
