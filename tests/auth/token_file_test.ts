import { assertEquals, assertThrows } from "@std/assert";
import { parseTokenFile, tokenText } from "../../src/auth/mod.ts";
import { ConfigError } from "../../src/config/mod.ts";
import { encodeTupleKey } from "../../src/encodings/mod.ts";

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
      scope: { space: "db", prefix: ["users", 1, true] },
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
  assertEquals(
    messageOf(token('role = "root"')),
    't:3: tokens[1].role = "root" is not known; give "read" or "write" or "admin"',
  );
  assertEquals(
    messageOf(token('role = "read"\nsha256 = "drafty_secret"')),
    't:4: tokens[1].sha256 = "…" is no SHA-256; give the 64 hex digits of the token\'s hash',
  );
  assertEquals(
    messageOf(token('role = "read"') + token('role = "write"')),
    't:5: tokens[2].name = "a" is used by two tokens with different rights; use the same role and scopes, or another name',
  );
  assertEquals(
    messageOf(token('role = "read"\nscopes = [{ prefix = ["a"] }]')),
    't:4: tokens[1].scopes[1].prefix = ["a"] is no text, which plain keys begin with; give "users/"',
  );
  assertEquals(
    messageOf(token('role = "read"\nscopes = [{ space = "db", prefix = "a" }]')),
    't:4: tokens[1].scopes[1].prefix = "a" is no list of text, numbers and booleans, as the keys of a database are; ' +
      'give ["users"]',
  );
  assertEquals(
    messageOf(token('role = "admin"\nscopes = [{}]')).replace(/= .* limits/, "= … limits"),
    "t:4: tokens[1].scopes = … limits an admin, who may do everything; leave it out, or give another role",
  );
});

Deno.test("a file that says places for scopes limits its tokens as before", () => {
  const head = '[[tokens]]\nname = "shop"\nrole = "write"\n';
  const [older, newer] = ['places = [{ prefix = "shop/" }]\n', 'scopes = [{ prefix = "shop/" }]\n'];
  assertEquals(parseTokenFile(head + older, "t"), parseTokenFile(head + newer, "t"));
  assertThrows(() => parseTokenFile(head + older + newer, "t"), Error, "give only one of them");
});

Deno.test("a token without a role is refused with the roles that there are", () => {
  const reading = () => parseTokenFile('[[tokens]]\nname = "shop"\n', "t");
  assertThrows(reading, ConfigError, 'tokens[1].role is missing; give "read" or "write" or "admin"');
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
