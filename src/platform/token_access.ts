/**
 * Loads a node's access policy from the token file and reloads it when the file changes.
 *
 * @module
 */
import { AccessPolicy, type Grant, parseTokenFile, parseTombstones, serializeGrant } from "../auth/mod.ts";
import type { ClusterConfig } from "../config/mod.ts";
import type { Log } from "../runtime/mod.ts";
import { type ReadFile, readPrivateText, watchFiles } from "./fs/private_files.ts";

const EXPIRY_CHECK_MS = 1_000;

export interface WatchedAccessPolicy {
  readonly access: AccessPolicy;
  /** Stops watching the file. */
  stop(): void;
}

/**
 * Loads the access policy from the token file, and keeps it current as the file changes and tokens expire.
 * Authentication is disabled if no token file is configured.
 *
 * @throws {ConfigError} if the file is invalid or accessible to other users
 */
export async function watchAccessPolicy(
  { tokensFile: path }: Pick<ClusterConfig, "tokensFile">,
  log: Log,
): Promise<WatchedAccessPolicy> {
  if (path === undefined) return { access: new AccessPolicy(), stop: () => {} };
  const sha256 = await loadSha256();
  const read = (readFile?: ReadFile) => {
    const text = readPrivateText(path, undefined, readFile);
    return { grants: markExpired(parseTokenFile(text, path)), tombstones: parseTombstones(text) };
  };
  let { grants, tombstones } = read();
  const access = new AccessPolicy({ grants, sha256 });
  const update = () => access.replace(grants, tombstones);
  update();
  // Poll for expired tokens, because a timer set for the expiry time would not follow adjustments of the wall
  // clock.
  const timer = setInterval(() => {
    const before = grants;
    grants = markExpired(before);
    const changed = grants.filter(({ isExpired }, index) => isExpired !== before[index]?.isExpired);
    if (changed.length > 0) update();
    for (const { name } of changed.filter(({ isExpired }) => isExpired)) {
      log(`audit: a token of ${name} expired`, {
        level: "info",
        fields: { audit: true, event: "token_expired", identity: name },
      });
    }
  }, EXPIRY_CHECK_MS);
  Deno.unrefTimer(timer);
  const stopWatching = watchFiles(
    [path],
    (readFile) => {
      const before = grants;
      ({ grants, tombstones } = read(readFile));
      access.hasReloadFailed = false;
      update();
      log(`reloaded ${path}: ${grants.length} ${grants.length === 1 ? "token" : "tokens"}`, {
        level: "info",
        fields: {
          audit: true,
          event: "tokens_reloaded",
          count: grants.length,
          added: findAddedNames(before, grants),
          removed: findAddedNames(grants, before),
        },
      });
    },
    // If a reload fails, keep the previous tokens. Dropping them because of a typo would lock out every
    // client.
    (reason) => {
      access.hasReloadFailed = true;
      log(`failed to reload tokens, keeping the previous ones: ${reason}`, {
        level: "warn",
        fields: { event: "tokens_reload_failed" },
      });
    },
  );
  const stop = () => {
    clearInterval(timer);
    stopWatching();
  };
  return { access, stop };
}

function markExpired(grants: readonly Grant[]): Grant[] {
  const nowMs = Date.now();
  return grants.map((grant) => ({ ...grant, isExpired: (grant.expiresAtMs ?? Infinity) <= nowMs }));
}

function findAddedNames(before: readonly Grant[], after: readonly Grant[]): string[] {
  const known = new Set(before.map(serializeGrant));
  return after.filter((grant) => !known.has(serializeGrant(grant))).map(({ name }) => name);
}

/**
 * Returns a function that computes the SHA-256 of a string. It imports `node:crypto` lazily to keep CLI
 * startup fast.
 */
export async function loadSha256(): Promise<(text: string) => Uint8Array> {
  const { createHash } = await import("node:crypto");
  return (text) => new Uint8Array(createHash("sha256").update(text).digest());
}
