/** Whether a certificate is from an authority, whatever a runtime says (packraft/tls/certificate_check.ts). */
import { X509Certificate } from "node:crypto";
import { assertEquals } from "@std/assert";
import { isIssuedBy, pemsIn } from "../../../packraft/mod.ts";
import { certified, CLUSTER, FOREIGN, forged, HOME } from "../../platform/deno/certificates.ts";

const NAME = { cluster: CLUSTER, node: 1 };
const read = (text: string) => pemsIn(text).map((pem) => new X509Certificate(pem));

Deno.test("a certificate counts if one of the authorities has signed it, and not if it only says so", async () => {
  const counts = ({ cert }: { cert: string }, ca: string) => isIssuedBy(new X509Certificate(cert), read(ca));
  const [own, stranger] = [await certified(NAME), await forged(NAME)];
  assertEquals(
    [counts(own, FOREIGN.cert + HOME.cert), counts(own, FOREIGN.cert), counts(stranger, HOME.cert)],
    [true, false, false],
  );
});

Deno.test("nor does one of an old version count, or one whose signature cannot be read", async () => {
  const rawOf = ({ cert }: { cert: string }) => new X509Certificate(cert).raw;
  const counts = (raw: Uint8Array, verify: () => boolean) => {
    const certificate = { raw, publicKey: 0, verify };
    return isIssuedBy(certificate, [certificate]);
  };
  const [current, old] = [rawOf(await certified(NAME)), rawOf(await forged(NAME))];
  const unreadable = () => {
    throw new Error("Failed to parse public key");
  };
  assertEquals(
    [counts(current, () => true), counts(old, () => true), counts(current, unreadable)],
    [true, false, false],
  );
});

Deno.test("nor does one in which anything around the signed part was changed, though its signature holds", async () => {
  const der = new Uint8Array(new X509Certificate((await certified(NAME)).cert).raw);
  const counts = (raw: Uint8Array) => {
    const certificate = { raw, publicKey: 0, verify: () => true };
    return isIssuedBy(certificate, [certificate]);
  };
  const longer = Uint8Array.of(0x30, 0x83, 0, ...der.subarray(2));
  assertEquals([der, Uint8Array.of(...der, 0), der.subarray(0, -1), longer].map(counts), [
    true,
    false,
    false,
    false,
  ]);
  // Two headers of 4 bytes; behind the signed part, the algorithm and the head of the signature.
  const signedEnd = 8 + new DataView(der.buffer).getUint16(6);
  const open = [...Array(8).keys(), ...Array.from({ length: 12 + 3 }, (_, at) => signedEnd + at)];
  for (const at of open) {
    for (let bit = 0; bit < 8; bit++) {
      assertEquals(counts(der.with(at, (der[at] ?? 0) ^ 1 << bit)), false, `byte ${at}, bit ${bit}`);
    }
  }
});
