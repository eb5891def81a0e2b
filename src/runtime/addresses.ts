/**
 * IP address classification.
 *
 * @module
 */
import type { ByteStream } from "./platform.ts";

export function isLoopback(address: string): boolean {
  return address.startsWith("127.") || address === "::1";
}

/**
 * Whether the remote side is on this host. Equal addresses count too, since a node need not listen on
 * loopback.
 */
export function isSameHost({ localHost, remoteHost }: Pick<ByteStream, "localHost" | "remoteHost">): boolean {
  return remoteHost === localHost || isLoopback(remoteHost);
}

/**
 * The key for per-address limits. IPv6 addresses are grouped by /64, since one host can use any address in
 * it.
 */
export function toRateLimitKey(address: string): string {
  if (!address.includes(":")) return address;
  const [head = "", tail] = address.split("::");
  const groups = head === "" ? [] : head.split(":");
  const tailGroups = tail === undefined || tail === "" ? [] : tail.split(":");
  const zeros = tail === undefined ? 0 : 8 - groups.length - tailGroups.length;
  const all = [...groups, ...Array.from({ length: zeros }, () => "0"), ...tailGroups];
  return `${all.slice(0, 4).join(":")}::/64`;
}
