/**
 * Parsers for option values: durations, IDs, addresses and versions. Errors include the option and the value.
 *
 * @module
 */
import { MAX_NODE_ID } from "../../packraft/limits.ts";
import type { MemberAddress, ServerAddress } from "../client/mod.ts";
import { durationToMs, MAX_TTL_MS, parsePointText } from "../formats/input.ts";
import type { Arguments } from "./arguments.ts";
import { UsageError } from "./errors.ts";

const MAX_DURATION_MS = 3_600_000;

/** The bounds are inclusive. */
export function parseInteger(option: string, text: string, min: number, max: number): number {
  const value = /^\d{1,16}$/.test(text) ? Number(text) : NaN;
  if (value >= min && value <= max) return value;
  throw new UsageError(`invalid --${option} ${text}: expected an integer from ${min} to ${max}`);
}

/** Returns undefined if the option is absent. */
export function parseIntegerOption(
  args: Pick<Arguments, "values">,
  option: string,
  min: number,
  max = Number.MAX_SAFE_INTEGER,
): number | undefined {
  const text = args.values.get(option);
  return text === undefined ? undefined : parseInteger(option, text, min, max);
}

/** Parses a duration such as `500ms`, `1.5s` or `2m`. */
export function parseDurationMs(option: string, text: string, minMs = 1): number {
  const ms = durationToMs(text);
  if (ms >= minMs && ms <= MAX_DURATION_MS) return ms;
  throw new UsageError(
    `invalid --${option} ${text}: expected a duration from ${minMs}ms to 60m, such as 500ms or 5s`,
  );
}

/** Parses a TTL such as `10s`, `24h` or `30d`, rounded to whole milliseconds. */
export function parseTtlMs(option: string, text: string): number {
  const ms = Math.round(durationToMs(text));
  if (ms >= 1 && ms <= MAX_TTL_MS) return ms;
  throw new UsageError(
    `invalid --${option} ${text}: expected a TTL from 1ms to 3650d, such as 10s, 24h or 30d`,
  );
}

/** Parses 32 hex digits, ignoring dashes. */
export function parseGuid(option: string, text: string): Uint8Array {
  const digits = text.replaceAll("-", "");
  if (!/^[0-9a-fA-F]{32}$/.test(digits)) {
    throw new UsageError(
      `invalid --${option} ${text}: expected 32 hex digits, such as 00112233-4455-6677-8899-aabbccddeeff`,
    );
  }
  return Uint8Array.fromHex(digits);
}

/** `HOST:PORT`. An IPv6 address needs brackets. */
export function parseServerAddress(option: string, text: string): ServerAddress {
  const [, bracketed, plain, digits] = /^(?:\[([^\]]+)\]|([^:@\s]+)):(\d{1,5})$/.exec(text) ?? [];
  const host = bracketed ?? plain;
  const port = Number(digits);
  if (host === undefined || !(port >= 1 && port <= 65_535)) {
    throw new UsageError(
      `invalid --${option} ${text}: expected HOST:PORT, such as 127.0.0.1:9001 or [::1]:9001`,
    );
  }
  return { host, port };
}

/** The address of a member: `HOST:PEER:CLIENT`, and optionally `:HTTP`. An IPv6 address needs brackets. */
export function parseMemberAddress(option: string, text: string): MemberAddress {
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
      `invalid ${option} ${text}: expected a host, peer port, client port and optional HTTP port, ` +
        "such as 127.0.0.1:8004:9004",
    );
  }
  const address = { host, peerPort, clientPort };
  return httpPort === undefined ? address : { ...address, endpoints: [{ name: "http", port: httpPort }] };
}

/** Parses a node ID from a positional argument. */
export function parseMemberId(text: string): number {
  const id = isNodeId(text) ? Number(text) : 0;
  if (id >= 1 && id <= MAX_NODE_ID) return id;
  throw new UsageError(
    `invalid node ID ${text}: expected an integer from 1 to ${MAX_NODE_ID}`,
  );
}

/** Parses a node ID from an option. */
export function parseNodeId(option: string, text: string): number {
  const number = isNodeId(text) ? Number(text) : 0;
  if (number < 1 || number > MAX_NODE_ID) {
    throw new UsageError(`invalid --${option} ${text}: expected a node ID from 1 to ${MAX_NODE_ID}`);
  }
  return number;
}

/** The ID of the node to run. A StatefulSet numbers its pods from 0, so the pod drafty-0 is node 1. */
export function parseOwnNodeId({ values, variables }: Arguments): number | undefined {
  const text = values.get("node");
  if (text === undefined) return undefined;
  if (!variables?.has("node")) return parseNodeId("node", text);
  const id = isNodeId(text) ? Number(text) : Number(/^[a-z\d][a-z\d.-]*-(\d+)$/.exec(text)?.[1]) + 1;
  if (id <= MAX_NODE_ID) return id;
  throw new UsageError(
    `invalid DRAFTY_NODE ${text}: expected a node ID from 1 to ${MAX_NODE_ID}, or a pod name such as drafty-0`,
  );
}

/** Checks only the syntax, not the range. */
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

export function validateVersion(option: string, text: string): string {
  if (/^[0-9a-f]{20}$/.test(text)) return text;
  throw new UsageError(
    `${option}: invalid version ${text}; expected 20 hex digits, as printed by get --print-version`,
  );
}

/** The version or revision of `--at` or `--after`, if present. */
export function parsePointOption({ values }: Pick<Arguments, "values">, option: "at" | "after") {
  const text = values.get(option);
  return text === undefined ? undefined : parsePointText(`--${option}`, text);
}
