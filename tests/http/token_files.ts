/**
 * Files of tokens for nodes in tests.
 *
 * @module
 */
import { tokenText } from "../../src/auth/mod.ts";

export interface Token {
  readonly name: string;
  readonly role: "read" | "write" | "admin";
  readonly token: string;
  /** What its keys begin with. Without it the token is for everything. */
  readonly prefix?: string | readonly string[];
}

/** Writes a file with these tokens, in the place of what was there. */
export async function writeTokens(path: string, tokens: readonly Token[]): Promise<void> {
  const encoder = new TextEncoder();
  const texts = await Promise.all(tokens.map(async ({ token, prefix, ...grant }) => {
    const tokenHash = new Uint8Array(await crypto.subtle.digest("SHA-256", encoder.encode(token)));
    const scope = typeof prefix === "object"
      ? { database: "default", prefix }
      : prefix === undefined
      ? undefined
      : { prefix };
    return tokenText({ ...grant, tokenHash, scope });
  }));
  await Deno.writeTextFile(`${path}.new`, texts.join("\n"), { mode: 0o600 });
  await Deno.rename(`${path}.new`, path);
}
