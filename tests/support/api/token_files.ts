/**
 * Token files for test nodes.
 *
 * @module
 */
import { formatTokenTable, type Role } from "../../../src/auth/mod.ts";

export interface Token {
  readonly name: string;
  readonly role: Role;
  readonly token: string;
  readonly database?: string;
  /** Key prefix. Without it or `database`, the token is unscoped. */
  readonly prefix?: string | readonly string[];
}

/** Atomically replaces the token file. */
export async function writeTokens(path: string, tokens: readonly Token[]): Promise<void> {
  const encoder = new TextEncoder();
  const texts = await Promise.all(tokens.map(async ({ token, database, prefix, ...grant }) => {
    const tokenHash = new Uint8Array(await crypto.subtle.digest("SHA-256", encoder.encode(token)));
    const scope = typeof prefix === "object"
      ? { database: "default", prefix }
      : prefix === undefined
      ? database === undefined ? undefined : { database }
      : { prefix, ...database && { database } };
    return formatTokenTable({ ...grant, tokenHash, scope });
  }));
  await Deno.writeTextFile(`${path}.new`, texts.join("\n"), { mode: 0o600 });
  await Deno.rename(`${path}.new`, path);
}
