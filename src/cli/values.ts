/**
 * Parsers for the values of options and parameters. Errors include the source and the value.
 *
 * @module
 */
import { DEFAULT_CLIENT_PORT, MAX_NODE_ID, splitAddress } from "../../packraft/mod.ts";
import type { MemberAddress, ServerAddress } from "../client/mod.ts";
import { durationToMs, MAX_TTL_MS } from "../formats/input.ts";
import type { Parser } from "./arguments.ts";
import { UsageError } from "./errors.ts";

export const HOUR_MS = 3_600_000;
const UNITS_MS = [["d", 24 * HOUR_MS], ["h", HOUR_MS], ["m", 60_000], ["s", 1_000]] as const;

export function rejectValue(text: string, source: string, expected: string): never {
  throw new UsageError(`invalid ${source} ${text}: expected ${expected}`);
}

/** Returns a parser for an integer from `min` to `max`, both inclusive. */
export function integer(min: number, max = Number.MAX_SAFE_INTEGER): Parser<number> {
  return (text, source) => {
    const value = /^\d{1,16}$/.test(text) ? Number(text) : NaN;
    if (value >= min && value <= max) return value;
    rejectValue(text, source, `an integer from ${min} to ${max}`);
  };
}

/** Parses a duration such as `500ms`, `1.5s` or `30d` and rounds it up to whole milliseconds. */
export function duration(minMs = 1, maxMs = MAX_TTL_MS): Parser<number> {
  return (text, source) => {
    // Remove floating-point error before rounding up: 1.1h is 3960000.0000000005 ms, which would
    // become 3960001.
    const ms = text === "0" ? 0 : Math.ceil(Number(durationToMs(text).toPrecision(15)));
    if (ms >= minMs && ms <= maxMs) return ms;
    rejectValue(text, source, `a duration from ${minMs}ms to ${toDurationText(maxMs)}, such as 500ms or 5s`);
  };
}

/**
 * Formats milliseconds in the largest unit that divides them exactly, such as `90s`. The exact inverse of
 * {@linkcode duration}.
 */
export function toDurationText(ms: number): string {
  const [unit, unitMs] = UNITS_MS.find(([, unitMs]) => ms % unitMs === 0) ?? ["ms", 1];
  return `${ms / unitMs}${unit}`;
}

export function oneOf<const Choice extends string>(choices: readonly Choice[]): Parser<Choice> {
  return (text, source) =>
    choices.find((choice) => choice === text) ?? rejectValue(text, source, `one of ${choices.join(", ")}`);
}

export function listOf<Value>(parse: Parser<Value>): Parser<Value[]> {
  return (text, source) => text.split(",").map((part) => parse(part, source));
}

/** Parses 32 hex digits, ignoring dashes. */
export function parseGuid(text: string, source: string): Uint8Array {
  const digits = text.replaceAll("-", "");
  if (/^[0-9a-fA-F]{32}$/.test(digits)) return Uint8Array.fromHex(digits);
  rejectValue(text, source, "32 hex digits, such as 00112233-4455-6677-8899-aabbccddeeff");
}

export function parseServerAddress(text: string, source: string): ServerAddress {
  const { host, ports: [port = DEFAULT_CLIENT_PORT, extra] = [] } = splitAddress(text) ?? {};
  // Reject a host that is only digits. The user meant a port or a node ID, but it would resolve as an IP
  // address.
  if (host !== undefined && /\D/.test(host) && isPort(port) && extra === undefined) return { host, port };
  rejectValue(text, source, "HOST[:PORT], such as 127.0.0.1:9001 or [::1]:9001");
}

/** The address of a member: `HOST:PEER:CLIENT`, and optionally `:HTTP`. */
export function parseMemberAddress(text: string, source: string): MemberAddress {
  const { host = "", ports = [] } = splitAddress(text) ?? {};
  const [peerPort = 0, clientPort = 0, httpPort] = ports;
  const arePorts = [2, 3].includes(ports.length) && new Set(ports.filter(isPort)).size === ports.length;
  const hostPattern = text.startsWith("[") ? /^[0-9A-Fa-f:.%]{2,64}$/ : /^[A-Za-z0-9._-]{1,255}$/;
  if (!hostPattern.test(host) || !arePorts) {
    const parts = "a host, peer port, client port and optional HTTP port";
    rejectValue(text, source, `${parts}, such as 127.0.0.1:8004:9004`);
  }
  const address = { host, peerPort, clientPort };
  return httpPort === undefined ? address : { ...address, endpoints: [{ name: "http", port: httpPort }] };
}

function isPort(port: number): boolean {
  return port >= 1 && port <= 65_535;
}

export function parseNodeId(text: string, source = "node"): number {
  if (isNodeId(text) && Number(text) <= MAX_NODE_ID) return Number(text);
  rejectValue(text, source, `a node ID from 1 to ${MAX_NODE_ID}`);
}

/**
 * Parses the ID of the node to run. An environment variable may instead hold the name of a StatefulSet pod.
 * Pods are numbered from 0, so drafty-0 is node 1.
 */
export function parseOwnNodeId(text: string, source: string): number {
  if (source.startsWith("--")) return parseNodeId(text, source);
  const id = isNodeId(text) ? Number(text) : Number(/^[a-z\d][a-z\d.-]*-(\d+)$/.exec(text)?.[1]) + 1;
  if (id <= MAX_NODE_ID) return id;
  rejectValue(text, source, `a node ID from 1 to ${MAX_NODE_ID}, or a pod name such as drafty-0`);
}

/** Whether `text` is written like a node ID. Checks only the syntax, not the range. */
export function isNodeId(text: string): boolean {
  return /^[1-9]\d{0,4}$/.test(text);
}

export function parseRevision(text: string): number {
  if (/^\d{1,15}$/.test(text) && Number(text) >= 1) return Number(text);
  const problem = /^[0-9a-f]{20}$/.test(text) ? "this is a version" : "expected an integer of at least 1";
  throw new UsageError(
    `invalid revision ${text}: ${problem}; drafty history show K prints a key's revisions`,
  );
}

export function parseVersion(text: string, source: string): string {
  if (/^[0-9a-f]{20}$/.test(text)) return text;
  rejectValue(text, source, "a version of 20 hex digits, as printed by get --print-version");
}
