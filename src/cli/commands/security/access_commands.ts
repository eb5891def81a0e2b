/**
 * The commands that protect a cluster: certificates, by which nodes and clients know each other, and tokens, which say who
 * may do what.
 *
 * @module
 */
import { type Command, CONFIG_OPTION } from "../../command.ts";

export const ACCESS_COMMANDS: readonly Command[] = [
  {
    name: "token",
    summary: "say who may do what: make, list and remove the tokens of a cluster",
    parameters: ["add|list|rotate|remove", "[NAME]"],
    usage: [
      "token add NAME --role read|write|admin [--space DATABASE | --native] [--prefix P]",
      "token list",
      "token rotate NAME [--retire]",
      "token remove NAME",
    ],
    options: [
      CONFIG_OPTION,
      { name: "role", value: "ROLE", summary: "read; write, which reads too; or admin, for everything" },
      { name: "space", value: "DATABASE", summary: "only for this database of tuple keys" },
      { name: "native", summary: "only for plain keys" },
      {
        name: "prefix",
        value: "P",
        summary: `only for keys that begin so: plain ones with text, those of a database with '["users"]'`,
      },
      { name: "certificate", summary: "make no token: only a client certificate with this name will do" },
      { name: "retire", summary: "finish a rotation: keep only the newest token with this name" },
      { name: "json", summary: "print one JSON value" },
    ],
    details:
      `The tokens are in the file that cluster.toml names as [access] tokens, on each machine with a node. add makes that
file if there is none, and tells cluster.toml of it. The file has hashes: the token itself is shown once, by add, on
standard output. Copy the file to the other nodes. They read it again when it changes; what was begun with a token that
is gone ends.

Leases and sessions belong to the name. rotate prints a new token with the same name and rights; the previous one
stays valid until rotate --retire.

Programs have their token in DRAFTY_TOKEN, or in a file that DRAFTY_TOKEN_FILE or --token-file names.

Exit codes: 0 done, 1 there is no such token, or there is one already, 2 usage, 3 configuration.`,
    examples: [
      "drafty token add operator --role admin > operator.token && chmod 600 operator.token",
      "drafty token add shop --role write --prefix shop/",
      `drafty token add report --role read --space default --prefix '["orders"]'`,
      "drafty token list",
      "drafty token remove shop",
    ],
    load: async () => (await import("./token_command.ts")).runToken,
  },
  {
    name: "cert",
    summary: "make the certificates with which nodes and clients know each other",
    parameters: ["init|node|client|show", "[WHO]"],
    usage: [
      "cert init [--next | --retire] [--dir DIR] [--days N] [--json]",
      "cert node N [--config FILE] [--host HOST,...] [--dir DIR] [--days N] [--json]",
      "cert client NAME [--config FILE] [--dir DIR] [--days N] [--json]",
      "cert show [--dir DIR] [--json]",
    ],
    options: [
      { name: "dir", value: "DIR", summary: "where the files are, by default tls" },
      CONFIG_OPTION,
      {
        name: "host",
        value: "HOST,...",
        summary: "other names and addresses of the node, besides that in the configuration",
      },
      { name: "days", value: "N", summary: "how long it is valid: by default 365, an authority 3650" },
      { name: "next", summary: "make another authority, which is to replace the old one" },
      { name: "retire", destructive: true, summary: "trust only the newest authority from now on" },
      { name: "json", summary: "print one JSON value" },
    ],
    details:
      `init makes an authority of your own for one cluster, node and client make what it certifies. Each says at the end
what to copy where, and what the configuration needs. A certificate that is there already is made anew, for the same
key and hosts: copy it to its place, and a running node uses it within seconds. Under another authority it gets a new
key, since the old one may be stolen. No key is ever overwritten.

The key of the authority (ca-....key) opens every door of the cluster. No node needs it: keep it elsewhere.

Exit codes: 0 done, 1 there was nothing to retire, 2 usage, 3 there is an authority already, or none yet.`,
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
    summary: "print what Deno has to allow a node, and no more: for a service",
    usage: ["permissions [--node N] [--config FILE] [--data DIR]"],
    options: [
      { name: "node", value: "N", summary: "for this node; by default flags that do for each one" },
      CONFIG_OPTION,
      { name: "data", value: "DIR", summary: "as for the node; by default the [storage] directory" },
    ],
    details:
      `They are flags for deno run. With them a node reaches only the addresses in the configuration: write a new member
there before you register it. Where nodes have names, it may connect anywhere, since names change their addresses.

Ask the file that the node will run: the flags let it read that file. The directory above the data directories has to
be there. deploy/ has a service that uses this command.`,
    examples: ["deno run $(deno run -R drafty.js permissions --node 1) drafty.js --node 1"],
    load: async () => {
      const { runPermissions } = await import("../serve/permissions_command.ts");
      return (given, io) => Promise.resolve(runPermissions(given, io));
    },
  },
];
