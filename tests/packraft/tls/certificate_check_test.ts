/** The issuer check that does not rely on the runtime's TLS verification. */
import { X509Certificate } from "node:crypto";
import { assertEquals } from "@std/assert";
import { isIssuedBy, splitPemCertificates } from "../../../packraft/mod.ts";
import {
  CLUSTER,
  FOREIGN_CA,
  forgeCertificate,
  issueCertificate,
  TRUSTED_CA,
} from "../../support/certificates.ts";

const NAME = { cluster: CLUSTER, node: 1 };
const read = (text: string) => splitPemCertificates(text).map((pem) => new X509Certificate(pem));

Deno.test("isIssuedBy() requires a CA's signature, not just its name", async () => {
  const isAccepted = ({ cert }: { cert: string }, ca: string) =>
    isIssuedBy(new X509Certificate(cert), read(ca));
  const own = await issueCertificate(NAME);
  const forgery = await forgeCertificate(NAME);
  assertEquals(
    [
      isAccepted(own, FOREIGN_CA.cert + TRUSTED_CA.cert),
      isAccepted(own, FOREIGN_CA.cert),
      isAccepted(forgery, TRUSTED_CA.cert),
    ],
    [true, false, false],
  );
});

Deno.test("isIssuedBy() rejects an old X.509 version and an unverifiable signature", async () => {
  const rawOf = ({ cert }: { cert: string }) => new X509Certificate(cert).raw;
  const isAccepted = (raw: Uint8Array, verify: () => boolean) => {
    const certificate = { raw, publicKey: 0, verify };
    return isIssuedBy(certificate, [certificate]);
  };
  const current = rawOf(await issueCertificate(NAME));
  const old = rawOf(await forgeCertificate(NAME));
  const unreadable = () => {
    throw new Error("Failed to parse public key");
  };
  assertEquals(
    [isAccepted(current, () => true), isAccepted(old, () => true), isAccepted(current, unreadable)],
    [true, false, false],
  );
});

Deno.test("isIssuedBy() rejects changes outside the signed part, even if the signature verifies", async () => {
  const der = new Uint8Array(new X509Certificate((await issueCertificate(NAME)).cert).raw);
  const isAccepted = (raw: Uint8Array) => {
    const certificate = { raw, publicKey: 0, verify: () => true };
    return isIssuedBy(certificate, [certificate]);
  };
  const longer = Uint8Array.of(0x30, 0x83, 0, ...der.subarray(2));
  assertEquals([der, Uint8Array.of(...der, 0), der.subarray(0, -1), longer].map(isAccepted), [
    true,
    false,
    false,
    false,
  ]);
  // The unsigned bytes: two 4-byte DER headers, then the algorithm and signature header after the signed
  // part.
  const signedEnd = 8 + new DataView(der.buffer).getUint16(6);
  const open = [...Array(8).keys(), ...Array.from({ length: 12 + 3 }, (_, at) => signedEnd + at)];
  for (const at of open) {
    for (let bit = 0; bit < 8; bit++) {
      assertEquals(isAccepted(der.with(at, (der[at] ?? 0) ^ 1 << bit)), false, `byte ${at}, bit ${bit}`);
    }
  }
});

Deno.test("splitPemCertificates() removes blank lines, which Node rejects, and indentation", () => {
  const templated = TRUSTED_CA.cert.replaceAll("\n", "\r\n\r\n  ");
  assertEquals(splitPemCertificates(templated), [TRUSTED_CA.cert.trim()]);
});
