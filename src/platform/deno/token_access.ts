/**
 * The access policy of a node: as the token file says, and says anew whenever it changes.
 *
 * @module
 */
import { AccessPolicy, parseTokenFile } from "../../auth/mod.ts";
import type { ClusterConfig } from "../../config/mod.ts";
import type { Log } from "../../node/mod.ts";
import { followFiles, readPrivateText } from "./fs/private_files.ts";

export interface FollowedAccess {
  readonly access: AccessPolicy;
  /** Ends the look for changes. */
  stop(): void;
}

/**
 * Without a token file, everybody may do everything.
 *
 * @param tell is told when the file changes
 * @throws {ConfigError} if the file is wrong, or if others can read it
 */
export async function followedAccess(
  { tokensFile: path }: Pick<ClusterConfig, "tokensFile">,
  tell: Log,
): Promise<FollowedAccess> {
  if (path === undefined) return { access: new AccessPolicy(), stop: () => {} };
  const sha256 = await loadSha256();
  const read = () => parseTokenFile(readPrivateText(path), path);
  const access = new AccessPolicy({ grants: read(), sha256 });
  const stop = followFiles(
    [path],
    () => {
      const grants = read();
      access.replace(grants);
      tell(`has read ${path} again: ${grants.length} ${grants.length === 1 ? "token" : "tokens"}`, {
        level: "info",
        fields: { event: "tokens_reloaded", count: grants.length },
      });
    },
    // To forget all tokens because of a slip would end the service for everybody.
    (why) =>
      tell(`goes on with the tokens of before, for the new ones cannot be used: ${why}`, {
        level: "warn",
        fields: { event: "tokens_reload_failed" },
      }),
  );
  return { access, stop };
}

/** Loaded only where there are tokens: no command should wait for it. */
export async function loadSha256(): Promise<(text: string) => Uint8Array> {
  const { createHash } = await import("node:crypto");
  return (text) => new Uint8Array(createHash("sha256").update(text).digest());
}
