/**
 * Loads a node's access policy from the token file and reloads it when the file changes.
 *
 * @module
 */
import { AccessPolicy, parseTokenFile } from "../../auth/mod.ts";
import type { ClusterConfig } from "../../config/mod.ts";
import type { Log } from "../../node/mod.ts";
import { readPrivateText, watchFiles } from "./fs/private_files.ts";

export interface WatchedAccessPolicy {
  readonly access: AccessPolicy;
  /** Stops watching the file. */
  stop(): void;
}

/**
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
  const read = () => parseTokenFile(readPrivateText(path), path);
  const access = new AccessPolicy({ grants: read(), sha256 });
  const stop = watchFiles(
    [path],
    () => {
      const grants = read();
      access.replace(grants);
      log(`reloaded ${path}: ${grants.length} ${grants.length === 1 ? "token" : "tokens"}`, {
        level: "info",
        fields: { event: "tokens_reloaded", count: grants.length },
      });
    },
    // Dropping all tokens because of a typo would lock out every client.
    (reason) =>
      log(`failed to reload tokens, keeping the previous ones: ${reason}`, {
        level: "warn",
        fields: { event: "tokens_reload_failed" },
      }),
  );
  return { access, stop };
}

/** Imports `node:crypto` lazily to keep CLI startup fast. */
export async function loadSha256(): Promise<(text: string) => Uint8Array> {
  const { createHash } = await import("node:crypto");
  return (text) => new Uint8Array(createHash("sha256").update(text).digest());
}
