/**
 * Parses the values of options: durations, ids, addresses and node numbers. Errors name the option and the value.
 *
 * @module
 */
import { MAX_NODE_ID } from "../../packraft/limits.ts";
import type { MemberAddress, ServerAddress } from "../client/mod.ts";
import { UsageError } from "./errors.ts";

const UNITS_MS: Readonly<Record<string, number>> = {
  ms: 1,
  s: 1_000,
  m: 60_000,
  h: 3_600_000,
  d: 86_400_000,
};
const MAX_DURATION_MS = 3_600_000;
const MAX_LIFETIME_MS = 3_650 * 86_400_000;

/** A whole number from `min` to `max`. */
export function wholeNumber(option: string, text: string, min: number, max: number): number {
  const value = /^\d{1,16}$/.test(text) ? Number(text) : NaN;
  if (value >= min && value <= max) return value;
  throw new UsageError(`--${option} ${text} is not a whole number from ${min} to ${max}`);
}

/** A time to wait: `500ms`, `5s`, `1.5s`, `2m` → milliseconds. */
export function durationMs(option: string, text: string): number {
  const ms = msOf(text);
  if (ms >= 1 && ms <= MAX_DURATION_MS) return ms;
  throw new UsageError(`--${option} ${text} is not a duration; give 1ms to 60m, such as 500ms or 5s`);
}

/** A lifetime: `10s`, `24h`, `30d` → whole milliseconds. */
export function lifetimeMs(option: string, text: string): number {
  const ms = Math.round(msOf(text));
  if (ms >= 1 && ms <= MAX_LIFETIME_MS) return ms;
  throw new UsageError(
    `--${option} ${text} is not a time to live; give 1ms to 3650d, such as 10s, 24h or 30d`,
  );
}

/** NaN if the text is no duration. */
function msOf(text: string): number {
  const [, amount, unit] = /^(\d+(?:\.\d+)?)(ms|s|m|h|d)$/.exec(text) ?? [];
  return Number(amount) * (UNITS_MS[unit ?? ""] ?? NaN);
}

/** 32 hex digits, dashes allowed → 16 bytes. */
export function guidBytes(option: string, text: string): Uint8Array {
  const digits = text.replaceAll("-", "");
  if (!/^[0-9a-fA-F]{32}$/.test(digits)) {
    throw new UsageError(
      `--${option} ${text} is not a guid; give 32 hex digits, such as 00112233-4455-6677-8899-aabbccddeeff`,
    );
  }
  return Uint8Array.fromHex(digits);
}

/** `HOST:PORT`. An IPv6 address needs brackets. */
export function serverAddress(option: string, text: string): ServerAddress {
  const [, bracketed, plain, digits] = /^(?:\[([^\]]+)\]|([^:@\s]+)):(\d{1,5})$/.exec(text) ?? [];
  const host = bracketed ?? plain;
  const port = Number(digits);
  if (host === undefined || !(port >= 1 && port <= 65_535)) {
    throw new UsageError(
      `--${option} ${text} is not an address; give HOST:PORT, such as 127.0.0.1:9001 or [::1]:9001`,
    );
  }
  return { host, port };
}

/** The address of a member: `HOST:PEER:CLIENT`, and optionally `:HTTP`. An IPv6 address needs brackets. */
export function memberAddress(option: string, text: string): MemberAddress {
  const [, bracketed, plain, ports = ""] = /^(?:\[([^\]]+)\]|([^:\s]+))((?::\d{1,5}){2,3})$/.exec(text) ?? [];
  const host = bracketed ?? plain;
  const [peerPort = 0, clientPort = 0, httpPort] = ports.slice(1).split(":").map(Number);
  const all = httpPort === undefined ? [peerPort, clientPort] : [peerPort, clientPort, httpPort];
  const arePorts = all.every((port) => port >= 1 && port <= 65_535) && new Set(all).size === all.length;
  const isHost = bracketed === undefined
    ? /^[A-Za-z0-9._-]{1,255}$/.test(host ?? "")
    : /^[0-9A-Fa-f:.%]{2,64}$/.test(bracketed);
  if (host === undefined || !isHost || !arePorts) {
    throw new UsageError(
      `${option} ${text} is not where a node is found; give a host and two ports, such as 127.0.0.1:8004:9004, and a ` +
        "third one if it takes clients over HTTP",
    );
  }
  const address = { host, peerPort, clientPort };
  return httpPort === undefined ? address : { ...address, endpoints: [{ name: "http", port: httpPort }] };
}

/** The id of a member, given as an argument. */
export function memberId(text: string): number {
  const id = isNodeNumber(text) ? Number(text) : 0;
  if (id >= 1 && id <= MAX_NODE_ID) return id;
  throw new UsageError(
    `ID ${text} is not the id of a node; give a whole number from 1 to ${MAX_NODE_ID}`,
  );
}

/** The id of a node, given as an option. */
export function nodeNumber(option: string, text: string): number {
  const number = isNodeNumber(text) ? Number(text) : 0;
  if (number < 1 || number > MAX_NODE_ID) {
    throw new UsageError(`--${option} ${text} is not a node number; give 1 to ${MAX_NODE_ID}`);
  }
  return number;
}

/** Whether a text looks like the id of a node. */
export function isNodeNumber(text: string): boolean {
  return /^[1-9]\d{0,4}$/.test(text);
}

/** 20 hex digits: the version of an entry. */
export function versionstamp(option: string, text: string): string {
  if (/^[0-9a-f]{20}$/.test(text)) return text;
  throw new UsageError(
    `${option} ${text} is no version; give 20 hex digits, as get --print-version prints them`,
  );
}
