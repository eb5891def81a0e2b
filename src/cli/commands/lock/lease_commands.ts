/**
 * Syntax and help of the commands that inspect and revoke leases and locks.
 *
 * @module
 */
import type { ClientCommand } from "../client/client_context.ts";

const actions = () => import("./lease_actions.ts");

export const LEASE_COMMANDS: readonly ClientCommand[] = [
  {
    name: "locks",
    group: "locks",
    summary: "list the holders and waiters of all locks",
    parameters: [],
    options: [{ name: "db", value: "NAME", summary: "list only the locks of this database" }],
    details:
      `Needs the admin role. The owner is the name of the client's token; host and pid are reported by the client.
To force-release a lock, pass its holder's lease to drafty lease revoke. The locks and elections of etcd clients are
listed too.`,
    examples: ["drafty locks", "drafty locks --db etcd --json"],
    loadAction: async () => (await actions()).listLocks,
  },
  {
    name: "lease list",
    group: "locks",
    summary: "list leases with their owners, TTLs and key counts",
    parameters: [],
    options: [{ name: "owner", value: "NAME", summary: "list only the leases of this token" }],
    details: `Needs the admin role.`,
    examples: ["drafty lease list", "drafty lease list --owner shop"],
    loadAction: async () => (await actions()).listLeases,
  },
  {
    name: "lease revoke",
    group: "locks",
    destructive: true,
    summary: "revoke leases, deleting their keys and releasing their locks",
    parameters: ["[ID]"],
    usage: ["lease revoke ID", "lease revoke --owner NAME"],
    options: [{
      name: "owner",
      value: "NAME",
      summary: "revoke all leases of this token, even a removed one",
    }],
    longRunning: true,
    details:
      `The next waiter acquires a released lock immediately, but the old holder only notices at its next renewal,
or later if it is partitioned or paused. Only the fencing token protects a resource during that time.

--owner and the leases of other tokens need the admin role. The exit code is 1 if lease ID does not exist.
ID may also be an etcd lease's id: the 16 hex digits that etcdctl prints, or more than 16 decimal digits.`,
    examples: [
      "drafty lease revoke 42",
      "drafty lease revoke 694d77aa9e38260f",
      "drafty lease revoke --owner shop",
    ],
    loadAction: async () => (await actions()).revokeLeases,
  },
];
