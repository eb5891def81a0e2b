/**
 * Certificates for tests.
 *
 * @module
 */
import { X509Certificate } from "node:crypto";
import type { CertifiedName } from "../../../packraft/mod.ts";
import { issue, type KeyPair, makeAuthority } from "../../../src/cli/authority.ts";
import type { Credentials } from "../../../src/platform/deno/credentials.ts";
import { TlsIdentity } from "../../../src/platform/deno/tls.ts";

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

export function credentials(pair: KeyPair, ca = HOME.cert): Credentials {
  return { ca, ...pair, endsMs: 0 };
}

export async function identityOf(name: CertifiedName, wish?: Wish): Promise<TlsIdentity> {
  return new TlsIdentity(credentials(await certified(name, wish)));
}
