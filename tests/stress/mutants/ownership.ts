/** Bugs in lease and session ownership. */
import type { SourceMutant } from "./main.ts";

export default [
  {
    name: "any identity may revoke a lease",
    file: "src/kv/expiry/commands.ts",
    find: "principal.name === lease.owner",
    replace: "true",
    test: "tests/auth/ownership_test.ts",
  },
  {
    name: "any identity may attach keys to a lease",
    file: "src/kv/atomic.ts",
    find: "lease.owner !== this.#owner",
    replace: "false",
    test: "tests/auth/ownership_test.ts",
  },
  {
    name: "a snapshot drops lease owners",
    file: "src/kv/engine/state_pages.ts",
    find: "writer.text(owner,",
    replace: 'writer.text("",',
    test: "tests/auth/ownership_test.ts",
  },
  {
    name: "a snapshot drops session owners",
    file: "src/state_machine/snapshot_pages.ts",
    find: "writer.text(owner,",
    replace: 'writer.text("",',
    test: "tests/auth/ownership_test.ts",
  },
  {
    name: "a command inherits the admin role within a batch",
    file: "src/state_machine/logged_command.ts",
    find: " && isAdmin === likely.isAdmin",
    replace: "",
    test: "tests/auth/ownership_test.ts",
  },
  {
    name: "identities share sessions",
    file: "src/state_machine/sessions.ts",
    find: "ownerName(write.principal)",
    replace: '""',
    test: "tests/auth/ownership_test.ts",
  },
  {
    name: "a new session evicts one of another identity",
    file: "src/state_machine/sessions.ts",
    find: "this.#evictOldest(client.table)",
    replace: "this.#evictOldest([...this.#tables.values()][0])",
    test: "tests/auth/ownership_test.ts",
  },
  {
    name: "the first identity can use up all sessions",
    file: "src/state_machine/sessions.ts",
    find: "this.#guaranteed(maxClients)",
    replace: "0",
    test: "tests/auth/ownership_test.ts",
  },
  {
    name: "an identity pays for the results of another",
    file: "src/state_machine/sessions.ts",
    find: "(maxBytes), bytesBefore",
    replace: "(maxBytes)",
    test: "tests/auth/ownership_test.ts",
  },
  {
    name: "the node does not log the identity",
    file: "src/node/node.ts",
    find: "requester.principal",
    replace: "undefined",
    test: "tests/api/http/ownership_test.ts",
  },
  {
    name: "writers are logged as admins",
    file: "src/auth/access_policy.ts",
    find: 'isAdmin: identity.role === "admin"',
    replace: 'isAdmin: identity.role !== "read"',
    test: "tests/api/http/ownership_test.ts",
  },
] satisfies SourceMutant[];
