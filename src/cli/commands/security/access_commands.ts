/**
 * The security commands of the command table: access tokens, TLS certificates and Deno permissions.
 *
 * @module
 */
import { type Command, CONFIG_OPTION } from "../../command.ts";

export const ACCESS_COMMANDS: readonly Command[] = [
  {
    name: "token",
    group: "security",
    summary: "add, list, rotate or remove access tokens",
    parameters: ["add|list|rotate|remove", "[NAME]"],
    usage: [
      "token add NAME --role read|write|admin [--db NAME | --native] [--prefix P] [--expires TTL]",
      "token list",
      "token rotate NAME [--expires TTL] [--overlap TTL]",
      "token rotate NAME --retire",
      "token remove NAME",
    ],
    options: [
      CONFIG_OPTION,
      { name: "role", value: "ROLE", summary: "read, write (includes read) or admin" },
      { name: "db", value: "NAME", summary: "restrict the token to this database" },
      { name: "native", summary: "restrict the token to plain keys" },
      {
        name: "prefix",
        value: "P",
        summary: "restrict the token to a key prefix: text, or a tuple such as '[\"users\"]'",
      },
      {
        name: "certificate",
        summary: "authenticate by a client certificate with this name instead of a token",
      },
      { name: "expires", value: "TTL", summary: "lifetime of the new token, such as 90d, or never" },
      { name: "overlap", value: "TTL", summary: "for rotate: the previous tokens expire after this time" },
      { name: "retire", summary: "finish a rotation: keep only the newest token with this name" },
      { name: "json", summary: "print one JSON value" },
    ],
    details:
      `Token hashes are stored in the file named by access.tokens in cluster.toml. add creates that file and
setting if needed, and prints the token once, to standard output. Copy the file to every node. Nodes
reload it when it changes and cancel operations that use a removed token.

Leases and sessions belong to the token's name. rotate prints a new token with the same name and
permissions; the previous one stays valid until rotate --retire, or for --overlap.

Clients read their token from DRAFTY_TOKEN, or from the file named by DRAFTY_TOKEN_FILE or --token-file.

Exit codes: 0 success, 1 name not found or already in use, 2 usage error, 3 configuration error.`,
    examples: [
      "drafty token add operator --role admin > operator.token && chmod 600 operator.token",
      "drafty token add shop --role write --prefix shop/ --expires 90d",
      `drafty token add report --role read --db default --prefix '["orders"]'`,
      "drafty token list",
      "drafty token remove shop",
    ],
    load: async () => (await import("./token_command.ts")).runToken,
  },
  {
    name: "cert",
    group: "security",
    summary: "create a CA and issue TLS certificates",
    parameters: ["init|node|client|show", "[NAME]"],
    usage: [
      "cert init [--next | --retire] [--dir DIR] [--days N] [--json]",
      "cert node N [--config FILE] [--host HOST,...] [--dir DIR] [--days N] [--json]",
      "cert client NAME [--config FILE] [--dir DIR] [--days N] [--json]",
      "cert show [--dir DIR] [--json]",
    ],
    options: [
      {
        name: "dir",
        value: "DIR",
        summary: "certificate directory (default: tls, next to the configuration)",
      },
      CONFIG_OPTION,
      {
        name: "host",
        value: "HOST,...",
        summary: "host names and IP addresses in addition to the configured one",
      },
      { name: "days", value: "N", summary: "validity period (default: 365, or 3650 for a CA)" },
      { name: "next", summary: "start a CA rotation by creating the next CA" },
      { name: "retire", destructive: true, summary: "finish a CA rotation: trust only the newest CA" },
      { name: "json", summary: "print one JSON value" },
    ],
    details:
      `init creates a certificate authority (CA) for one cluster; node and client issue certificates. Each prints
which files to copy and what to configure.

Issuing an existing certificate renews it with the same key and hosts. Running nodes reload it within
seconds. Under a new CA it gets a new key, in case the old one was compromised. Keys are never
overwritten.

The CA's private key (ca-....key) grants full access to the cluster. Nodes do not need it; store it
elsewhere.

Exit codes: 0 success, 1 nothing to retire, 2 usage error, 3 CA missing or already present.`,
    examples: [
      "drafty cert init",
      "drafty cert node 1",
      "drafty cert node 4 --host node4.example,10.0.0.4",
      "drafty cert client backup --days 30",
      "drafty cert show",
    ],
    load: async () => (await import("./cert_command.ts")).runCert,
  },
  {
    name: "permissions",
    group: "security",
    summary: "print the minimal Deno permission flags for a node",
    usage: ["permissions [--node N] [--config FILE] [--data DIR]"],
    options: [
      {
        name: "node",
        variable: "DRAFTY_NODE",
        value: "N",
        summary: "print flags for this node (default: flags that suit every node)",
      },
      CONFIG_OPTION,
      {
        name: "data",
        variable: "DRAFTY_DATA",
        value: "DIR",
        summary: "the node's --data option (default: storage.directory in the configuration)",
      },
    ],
    details:
      `Pass the flags to deno run. They restrict the node to its own files. Network access is unrestricted, because
members can be added at any address.

Run this command from the same program file as the node, since the flags grant read access to it. The
parent of the data directories must exist. See deploy/ for a systemd unit that uses it.`,
    examples: ["deno run $(deno run -R drafty.js permissions --node 1) drafty.js serve --node 1"],
    load: async () => {
      const { runPermissions } = await import("../serve/permissions_command.ts");
      return (args, io) => Promise.resolve(runPermissions(args, io));
    },
  },
];
