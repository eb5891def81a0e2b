/**
 * Tombstones: the lines of a token file that record what was removed from it. A node that loads one commits
 * it to the log, so that nodes with an older file refuse the credential too. They are comments, because 0.1.0
 * refuses a file with unknown tables or fields.
 *
 * ```toml
 * # revoked: HASH "shop"
 * # revoked: HASH from 2030-01-31T12:00:00Z "shop"
 * # revoked: certificate:billing:0 "billing"
 * ```
 *
 * A token is identified by its hash. A certificate identity has only a name, which may be added again, so it
 * is identified by its name and generation: how often the file's tombstones have removed that name before.
 *
 * @module
 */
import { MAX_CREDENTIAL_ID_BYTES } from "../../packraft/mod.ts";

/** What identifies a grant's token or certificate identity. */
export interface Credential {
  readonly name: string;
  /** The token's SHA-256; undefined for a certificate-only identity. */
  readonly tokenHash: Uint8Array | undefined;
  /** For a certificate-only identity, how often its name was removed before. Omitted if never. */
  readonly generation?: number;
}

export interface Tombstone {
  /** See {@linkcode getCredentialId}. */
  readonly credentialId: string;
  /** The Unix time from which it applies: the end of a rotation's overlap, or else 0. */
  readonly fromMs: number;
}

const HEADING =
  "# Keep these lines. Nodes commit them to the log, which overrides any older copy of this file.\n";
const TOMBSTONE = new RegExp(`^# revoked: ([!-~]{1,${MAX_CREDENTIAL_ID_BYTES}})(?: from (\\S+))? "`, "gm");

/** The text by which the log identifies a grant's token or certificate identity. */
export function getCredentialId(
  { name, tokenHash, generation = 0 }: Credential,
): string {
  return tokenHash?.toHex() ?? `certificate:${encodeURIComponent(name)}:${generation}`;
}

export function parseTombstones(fileText: string): Tombstone[] {
  return Array.from(fileText.matchAll(TOMBSTONE), ([, credentialId = "", from]) => (
    { credentialId, fromMs: from === undefined ? 0 : parseTimeMs(from) }
  ));
}

/** A line that was edited into an invalid time applies at once, which errs on the safe side. */
function parseTimeMs(text: string): number {
  try {
    return Temporal.Instant.from(text).epochMilliseconds;
  } catch {
    return 0;
  }
}

/** The generation of the certificate identity with this name: the first one without a tombstone. */
export function findGeneration(name: string, tombstones: readonly Tombstone[]): number {
  const removed = new Set(tombstones.map(({ credentialId }) => credentialId));
  let generation = 0;
  while (removed.has(getCredentialId({ name, tokenHash: undefined, generation }))) generation++;
  return generation;
}

/**
 * Returns a token file's text with a tombstone for each of `grants` at its top.
 *
 * @param from the RFC 3339 time from which they apply; by default at once
 */
export function addTombstones(fileText: string, grants: readonly Credential[], from?: string): string {
  const lines = grants.map((grant) =>
    `# revoked: ${getCredentialId(grant)}${from ? ` from ${from}` : ""} ${JSON.stringify(grant.name)}\n`
  );
  const rest = fileText.startsWith(HEADING) ? fileText.slice(HEADING.length) : `\n${fileText}`;
  return HEADING + lines.join("") + rest;
}
