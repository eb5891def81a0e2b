/**
 * Who can reach a node, and what stands between them and its data. On loopback only this machine does. Anywhere else a
 * node wants TLS and tokens, unless its operator says that he knows better.
 *
 * @module
 */
import type { ClusterConfig } from "../config/mod.ts";
import { isLoopback } from "../node/net/addresses.ts";
import { ListenError } from "../platform/deno/net/listen.ts";

export type Protection = Pick<ClusterConfig, "isInsecure" | "tls" | "tokensFile">;

/** "without TLS and without tokens": what a cluster does without; undefined if it has both. */
function missingIn({ tls, tokensFile }: Protection): string | undefined {
  const missing = [
    // Whoever may do without TLS will.
    ...(tls === undefined || tls.optional ? ["without TLS"] : []),
    ...(tokensFile === undefined ? ["without tokens"] : []),
  ];
  return missing.length === 0 ? undefined : missing.join(" and ");
}

/** @throws {ListenError} if others could reach the node at these addresses, and nothing would stop them */
export function requireProtection(addresses: readonly string[], protection: Protection): void {
  const exposed = addresses.find((address) => !isLoopback(address));
  const missing = missingIn(protection);
  if (exposed === undefined || missing === undefined || protection.isInsecure) return;
  throw new ListenError(
    `the node would listen at ${exposed}, where other machines may reach it, ${missing}: they could read and change ` +
      "everything",
    "exposed",
  );
}

/** What people should know about a node that is insecure on purpose; undefined for any other. */
export function insecurityOf(protection: Protection): string | undefined {
  const missing = missingIn(protection);
  if (!protection.isInsecure || missing === undefined) return undefined;
  return `insecure on purpose, ${missing}; whoever reaches the ports can read and change everything`;
}
