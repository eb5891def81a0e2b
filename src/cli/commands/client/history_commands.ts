/**
 * Syntax and help of `drafty history`.
 *
 * @module
 */
import type { ClientCommand } from "./client_context.ts";
import { DATABASE, DB, ESCAPED, NATIVE } from "./store_commands.ts";

const actions = () => import("./history_actions.ts");

export const HISTORY_COMMANDS: readonly ClientCommand[] = [
  {
    name: "history enable",
    group: "history",
    summary: "keep past values, or change how long they are kept",
    parameters: [],
    options: [
      { name: "max-age", value: "TIME", summary: "compact older revisions (initially 24h)" },
      { name: "max-revisions", value: "COUNT", summary: "keep this many past revisions (initially off)" },
      {
        name: "max-quota-percent",
        value: "PERCENT",
        summary: "limit old values to this part of the storage quota (initially 25)",
      },
      DATABASE,
    ],
    details:
      `Omitted limits keep their values, and 0 turns a limit off. The size limit spares the last ten minutes.
Unless it is 0, the oldest values are also compacted whenever writes need their space.

Each transaction that changes the database then gets the next revision, an integer. get --at, list --at and
watch --after take a revision or a 20-digit version.`,
    examples: ["drafty history enable", "drafty history enable --db shop --max-age 7d"],
    loadAction: async () => (await actions()).enable,
  },
  {
    name: "history status",
    group: "history",
    summary: "show the revision, size and retention of each history",
    parameters: [],
    options: [{ name: "db", value: "NAME", summary: "show only this database, even if it is empty" }],
    details: `Revisions before the compacted one cannot be read. Exits with code 1 if there is no history.`,
    examples: ["drafty history status", "drafty history status --db etcd --json"],
    loadAction: async () => (await actions()).status,
  },
  {
    name: "history show",
    group: "history",
    summary: "print the retained changes of a key, newest first",
    parameters: ["K"],
    longRunning: true,
    options: [{ name: "limit", value: "N", summary: "maximum number of changes" }, DB, NATIVE, ESCAPED],
    details: `Exits with code 1 if no retained revision has the key.`,
    examples: ["drafty history show colour", "drafty history show /config --db etcd --limit 5"],
    loadAction: async () => (await actions()).show,
  },
  {
    name: "history compact",
    group: "history",
    destructive: true,
    summary: "discard the history before a revision",
    parameters: ["REVISION"],
    options: [DATABASE],
    details:
      `REVISION stays readable, and current keys are unaffected. This works even if the store is full.`,
    examples: ["drafty history compact 1200 --db shop"],
    loadAction: async () => (await actions()).compact,
  },
  {
    name: "history disable",
    group: "history",
    destructive: true,
    summary: "discard all past values and stop keeping them",
    parameters: [],
    options: [DATABASE],
    details: `Current keys are unaffected. The database etcd always keeps history.`,
    examples: ["drafty history disable --db shop"],
    loadAction: async () => (await actions()).disable,
  },
];
