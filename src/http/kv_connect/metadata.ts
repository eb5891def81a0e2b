/**
 * The exchange of metadata, with which every client begins. It tells the client where to send its requests, and with
 * which token.
 *
 * @module
 */
import type { Clock } from "./clock.ts";
import { badRequest } from "./rejections.ts";

/** The supported versions of the protocol, the best first. Version 1 has no relative URLs, and no client needs it. */
const VERSIONS = [3, 2];
/**
 * Clients ask again before this time is over: Deno once a minute in any case, and npm's client before each request if
 * less than five minutes are left.
 */
const VALID_MS = 24 * 60 * 60 * 1_000;
/** Clients send some 30 bytes. JSON of 2 MB can be a million objects, and a refusal would name them all. */
const MAX_BODY_BYTES = 1_024;

export interface MetadataOptions {
  readonly databaseId: string;
  /** The URL for all other requests, relative to the one that was asked for. */
  readonly endpoint: string;
  readonly token: string;
  readonly clock: Clock;
}

/** Answers an exchange with JSON. It has exactly these fields, because npm's client refuses any other. */
export function metadataFor(
  body: Uint8Array,
  { databaseId, endpoint, token, clock }: MetadataOptions,
): object {
  const offered = offeredVersions(body);
  const version = VERSIONS.find((known) => offered.includes(known));
  if (version === undefined) {
    throw badRequest(
      `this node speaks versions 2 and 3 of KV Connect; the client offers ${offered.join(", ")}`,
    );
  }
  return {
    version,
    databaseId,
    endpoints: [{ url: endpoint, consistency: "strong" }],
    token,
    expiresAt: new Date(clock.wallMs() + VALID_MS).toISOString(),
  };
}

/** A client that names no versions speaks version 1. */
function offeredVersions(body: Uint8Array): readonly number[] {
  if (body.length === 0) return [1];
  const expected = 'the body is not what KV Connect begins with; send {"supportedVersions":[2,3]}';
  if (body.length > MAX_BODY_BYTES) throw badRequest(`${expected}, in at most ${MAX_BODY_BYTES} bytes`);
  try {
    const { supportedVersions } = JSON.parse(new TextDecoder().decode(body)) as {
      supportedVersions?: unknown;
    };
    if (Array.isArray(supportedVersions) && supportedVersions.every(Number.isInteger)) {
      return supportedVersions;
    }
  } catch {
    throw badRequest(expected);
  }
  throw badRequest(expected);
}

/** The id of a cluster's databases. It is the same on each node, and never changes. */
export async function databaseIdOf(clusterId: string): Promise<string> {
  const name = new TextEncoder().encode(`drafty KV Connect ${clusterId}`);
  const digits = new Uint8Array(await crypto.subtle.digest("SHA-256", name)).toHex();
  return [[0, 8], [8, 12], [12, 16], [16, 20], [20, 32]].map(([from, to]) => digits.slice(from, to)).join(
    "-",
  );
}
