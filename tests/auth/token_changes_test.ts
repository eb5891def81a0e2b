/** After any sequence of edits to the token file, credentials have exactly the rights that the current file grants. */
import { assertEquals } from "@std/assert";
import { createHash } from "node:crypto";
import { AccessPolicy, type Identity, parseTokenFile, ROLES } from "../../src/auth/mod.ts";
import { HttpAuthenticator } from "../../src/api/http/authenticator.ts";
import fc from "../support/fast_check.ts";
import { slowTest } from "../support/slow.ts";

const sha256 = (text: string) => new Uint8Array(createHash("sha256").update(text).digest());

const FIELDS = {
  name: fc.constantFrom("shop", "guest"),
  role: fc.constantFrom(...ROLES),
  scopes: fc.constantFrom(
    undefined,
    "[]",
    '[{ prefix = "a" }]',
    '[{ prefix = "b" }]',
    '[{ prefix = "a" }, { database = "one" }]',
    '[{ prefix = "a" }, { database = "two" }]',
  ),
  /** Empty removes the identity, two secrets are a rotation in progress, and "" allows only a certificate. */
  secrets: fc.shuffledSubarray(["old", "new", ""]),
};
/** Most edits change one field, so that a comparison that ignores this field fails. */
const EDIT = fc.record({
  at: fc.nat(1),
  field: fc.constantFrom("name", "role", "scopes", "secrets"),
  values: fc.record(FIELDS),
});

slowTest(
  "a token file change takes effect immediately and invalidates exactly the changed identities",
  async () => {
    const initial = fc.tuple(fc.record(FIELDS), fc.record(FIELDS));
    await fc.assert(
      fc.property(initial, fc.array(EDIT, { minLength: 10, maxLength: 30 }), (first, edits) => {
        const policy = new AccessPolicy({ grants: [], sha256 });
        const http = new HttpAuthenticator(policy);
        /** Identities held by open connections, with the file entry that authenticated them. */
        const connected = new Map<Identity, string>();
        const tokens = ["old0", "new0", "old1", "new1"];
        let rows = [...first];
        for (const { at, field, values } of edits) {
          rows = rows.map((row, i) => i === at ? { ...row, [field]: values[field] } : row);
          const entries = rows.flatMap(({ name, role, scopes, secrets }, i) =>
            secrets.map((secret) => ({
              name: name + i,
              token: secret && secret + i,
              text: `[[tokens]]\nname = "${name}${i}"\nrole = "${role}"\n` +
                (scopes === undefined || role === "admin" || role === "monitor"
                  ? ""
                  : `scopes = ${scopes}\n`) +
                (secret === "" ? "" : `sha256 = "${sha256(secret + i).toHex()}"\n`),
            }))
          );
          policy.replace(parseTokenFile(entries.map(({ text }) => text).join(""), "tokens.toml"));

          for (const [identity, text] of connected) {
            const isUnchanged = entries.some((entry) => entry.text === text);
            assertEquals(policy.isCurrent(identity), isUnchanged, text);
            if (!isUnchanged) connected.delete(identity);
          }
          const check = (identity: Identity | undefined, text = "") => {
            assertEquals(identity, parseTokenFile(text, "expected")[0]);
            if (identity !== undefined) connected.set(identity, text);
          };
          // Reversed each time, so that the token in the HTTP cache is tried first after the change.
          for (const token of tokens.reverse()) {
            const text = entries.find((entry) => entry.token === token)?.text;
            check(policy.identify({ token }), text);
            check(
              http.authenticate({
                authority: "node",
                headers: new Map([["authorization", `Bearer ${token}`]]),
                connection: { peerHost: "::1" },
              }),
              text,
            );
          }
          for (const certificateName of ["shop0", "guest0", "shop1", "guest1", undefined]) {
            check(
              policy.identify({ certificateName }),
              entries.find(({ name }) => name === certificateName)?.text,
            );
          }
        }
      }),
      { numRuns: 150 },
    );
  },
);
