import { assertEquals, assertThrows } from "@std/assert";
import { parseTokenFile, tokenText } from "../../src/auth/mod.ts";
import { ConfigError } from "../../src/config/mod.ts";
import { encodeTupleKey } from "../../src/encodings/mod.ts";
import { goldenFile } from "../../tools/golden.ts";
import expected from "./testdata/token_file.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const HASH = "ab".repeat(32);

Deno.test("a token file says the same after writing as before", () => {
  const tokenHash = Uint8Array.fromHex(HASH);
  const text = [
    tokenText({ name: "all", role: "admin", tokenHash, scope: undefined }),
    tokenText({ name: 'sh"op', role: "write", tokenHash, scope: { prefix: "shop/" } }),
    tokenText({
      name: "db",
      role: "read",
      tokenHash: undefined,
      scope: { database: "db", prefix: ["users", 1, true] },
    }),
  ].join("\n");
  assertEquals(parseTokenFile(text, "t"), [
    { name: "all", role: "admin", scopes: "everywhere", tokenHash },
    {
      name: 'sh"op',
      role: "write",
      scopes: [{ space: "", prefix: new TextEncoder().encode("shop/") }],
      tokenHash,
    },
    {
      name: "db",
      role: "read",
      scopes: [{ space: "db", prefix: encodeTupleKey(["users", 1, true]) }],
      tokenHash: undefined,
    },
  ]);
  assertEquals(parseTokenFile("", "t"), []);
});

Deno.test("a wrong token file is refused with the place, and without what may be a token", () => {
  const token = (rest: string) => `[[tokens]]\nname = "a"\n${rest}\n`;
  const messageOf = (text: string) => assertThrows(() => parseTokenFile(text, "t"), ConfigError).message;
  golden("unknown-role", messageOf(token('role = "root"')));
  golden("invalid-hash", messageOf(token('role = "read"\nsha256 = "drafty_secret"')));
  golden("duplicate-name", messageOf(token('role = "read"') + token('role = "write"')));
  golden("list-prefix", messageOf(token('role = "read"\nscopes = [{ prefix = ["a"] }]')));
  golden("string-prefix", messageOf(token('role = "read"\nscopes = [{ database = "db", prefix = "a" }]')));
  golden("scoped-admin", messageOf(token('role = "admin"\nscopes = [{}]')));
});

Deno.test("a file that says places for scopes limits its tokens as before", () => {
  const head = '[[tokens]]\nname = "shop"\nrole = "write"\n';
  const [older, newer] = ['places = [{ prefix = "shop/" }]\n', 'scopes = [{ prefix = "shop/" }]\n'];
  assertEquals(parseTokenFile(head + older, "t"), parseTokenFile(head + newer, "t"));
  golden("scopes-and-alias", assertThrows(() => parseTokenFile(head + older + newer, "t"), Error).message);
});

Deno.test("a token without a role is refused with the roles that there are", () => {
  const reading = () => parseTokenFile('[[tokens]]\nname = "shop"\n', "t");
  golden("missing-role", assertThrows(reading, ConfigError).message);
});

Deno.test("a token file that is cut off anywhere allows no more than the whole one", () => {
  const tokenHash = Uint8Array.fromHex(HASH);
  const text = tokenText({ name: "shop", role: "write", tokenHash, scope: { prefix: "shop/" } });
  const [whole] = parseTokenFile(text, "t");
  for (let length = 0; length < text.length; length++) {
    const part = text.slice(0, length);
    try {
      for (const { scopes } of parseTokenFile(part, "t")) assertEquals(scopes, whole?.scopes, part);
    } catch (error) {
      if (!(error instanceof ConfigError)) throw error;
    }
  }
});
