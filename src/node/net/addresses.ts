/**
 * What an IP address tells about where the other side is.
 *
 * @module
 */
import type { ByteStream } from "../platform.ts";

/** Whether an address is a loopback address. */
export function isLoopback(address: string): boolean {
  return address.startsWith("127.") || address === "::1";
}

/**
 * Whether the other side is on this machine: it comes through loopback, or both ends have the same address. The second
 * case is needed because a node need not listen on loopback.
 */
export function isFromHere({ localHost, remoteHost }: Pick<ByteStream, "localHost" | "remoteHost">): boolean {
  return remoteHost === localHost || isLoopback(remoteHost);
}

/**
 * The part of an address that its owner cannot choose freely: in IPv6 everybody has 2^64 addresses, and changes them as
 * they like.
 */
export function networkOf(address: string): string {
  if (!address.includes(":")) return address;
  const [head = "", tail] = address.split("::");
  const groups = head === "" ? [] : head.split(":");
  const tailGroups = tail === undefined || tail === "" ? [] : tail.split(":");
  const zeros = tail === undefined ? 0 : 8 - groups.length - tailGroups.length;
  const all = [...groups, ...Array.from({ length: zeros }, () => "0"), ...tailGroups];
  return `${all.slice(0, 4).join(":")}::/64`;
}
