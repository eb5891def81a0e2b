/**
 * The metadata exchange, a client's first request. It returns the data path URL and the token to use there.
 *
 * @module
 */
import type { Clock } from "../../runtime/mod.ts";
import { badRequest } from "../../net/http/mod.ts";
import type { Assignment } from "./failover.ts";

/** Supported protocol versions, preferred first. Version 1 lacks relative URLs, and no client needs it. */
const VERSIONS = [3, 2];
/**
 * How long the metadata is valid without failover. Clients refresh it before it expires: Deno once a minute,
 * and the npm client before each request if less than five minutes remain.
 */
const METADATA_TTL_MS = 24 * 60 * 60 * 1_000;
/**
 * The size limit of a metadata request. Clients send about 30 bytes. 2 MB of JSON could offer a million
 * versions, which the error message would list.
 */
const MAX_BODY_BYTES = 1_024;

export interface MetadataOptions {
  readonly databaseId: string;
  /** The path of the metadata URL. */
  readonly path: string;
  readonly assignment: Assignment | undefined;
  readonly token: string;
  readonly clock: Clock;
}

/** Builds the JSON response. Do not add fields: the npm client rejects unknown ones. */
export function createMetadata(
  body: Uint8Array,
  { databaseId, path, assignment, token, clock }: MetadataOptions,
): object {
  const offered = offeredVersions(body);
  const version = VERSIONS.find((known) => offered.includes(known));
  if (version === undefined) {
    throw badRequest(
      `this node supports KV Connect versions 2 and 3, but the client offered ${offered.join(", ")}`,
    );
  }
  return {
    version,
    databaseId,
    endpoints: [{ url: dataPathUrl(path, assignment?.httpUrl), consistency: "strong" }],
    token,
    expiresAt: new Date(clock.wallNow() + (assignment?.ttlMs ?? METADATA_TTL_MS)).toISOString(),
  };
}

/**
 * Returns the URL for data requests: on the node at `peerUrl`, or else on this node. This node's own URL is
 * relative, so that it works behind a proxy that adds a prefix.
 */
function dataPathUrl(path: string, peerUrl: string | undefined): string {
  if (path === "/") return `${peerUrl ?? "."}/kv`;
  return peerUrl === undefined ? `.${path.slice(path.lastIndexOf("/"))}/kv` : `${peerUrl}${path}/kv`;
}

/** Returns the protocol versions that a metadata request offers. An empty body implies version 1. */
function offeredVersions(body: Uint8Array): readonly number[] {
  if (body.length === 0) return [1];
  const expected = 'invalid KV Connect metadata request; send {"supportedVersions":[2,3]}';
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

/** Derives the KV Connect database id. It is the same on every node and must never change. */
export async function deriveDatabaseId(clusterId: string): Promise<string> {
  const name = new TextEncoder().encode(`drafty KV Connect ${clusterId}`);
  const digits = new Uint8Array(await crypto.subtle.digest("SHA-256", name)).toHex();
  return [[0, 8], [8, 12], [12, 16], [16, 20], [20, 32]].map(([from, to]) => digits.slice(from, to)).join(
    "-",
  );
}
