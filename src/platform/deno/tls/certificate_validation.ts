/**
 * Whether a node can use a certificate: as a server and as a client, with what Deno's TLS knows.
 *
 * Open connections outlive a renewal. So an unfit certificate would seem to work, and the cluster would fall apart weeks
 * later.
 *
 * @module
 */
import type { KeyObject, X509Certificate } from "node:crypto";

const CURVES = ["prime256v1", "secp384r1", "secp521r1"];
const LEAST_RSA_BITS = 2_048;
/** Object identifiers in DER (RFC 5280, 4.2.1.12): of the list of a certificate's uses, and of the two that a node has. */
const LIST_OF_USES = "0603551d25";
const USES = { servers: "06082b06010505070301", clients: "06082b06010505070302" };
/** The mark of a critical extension, after another identifier than those of uses, names and constraints. */
const UNKNOWN_CRITICAL = /^(..)*?(?<!0603551d(0f|11|13|1e|1f|25))0101ff04/;

/** What is wrong with the certificate, and what to give instead; undefined if it is fit. */
export function unfitnessOf(own: X509Certificate): string | undefined {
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
