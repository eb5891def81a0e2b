/**
 * Syntax and help of `drafty queues` and `drafty queue`.
 *
 * @module
 */
import type { Option } from "../../arguments.ts";
import { YES_OPTION } from "../../command.ts";
import type { ClientCommand } from "../client/client_context.ts";
import { GUID } from "../client/store_commands.ts";

const DATABASE: Option = {
  name: "db",
  value: "NAME",
  summary: "the queue's database; Deno KV uses the queue default in --db default",
};
const STATE: Option = {
  name: "state",
  value: "STATE",
  summary: "only ready, delayed, claimed or failed messages",
};

const actions = () => import("./queue_actions.ts");

export const QUEUE_COMMANDS: readonly ClientCommand[] = [
  {
    name: "queues",
    group: "queues",
    summary: "show the depth and age of all queues",
    parameters: [],
    options: [],
    details:
      `Lists the queues that have messages, in all databases. With a scoped token, use drafty queue stats. The age is
how long the oldest ready message has been waiting. Dropped messages had failed and were deleted after 14 days.`,
    examples: ["drafty queues", "drafty queues --json"],
    loadAction: async () => (await actions()).listQueues,
  },
  {
    name: "queue stats",
    group: "queues",
    summary: "show the depth and age of one queue",
    parameters: ["QUEUE"],
    options: [DATABASE],
    examples: ["drafty queue stats mail"],
    loadAction: async () => (await actions()).stats,
  },
  {
    name: "queue enqueue",
    group: "queues",
    summary: "add a message and print its id",
    parameters: ["QUEUE", "MESSAGE"],
    options: [
      { name: "as", value: "TYPE", summary: "the message's type: json (default), text or bytes" },
      { name: "delay", value: "TIME", summary: "delay the first delivery by up to 30d" },
      {
        name: "backoff",
        value: "TIMES",
        summary: "the delay before each retry, or none (default: 100ms,1s,5s,30s,1m)",
      },
      DATABASE,
      GUID,
    ],
    details: `If MESSAGE is -, it is read from standard input.`,
    examples: [
      `drafty queue enqueue mail '{"to":"ada@example.com"}'`,
      "drafty queue enqueue reports daily --as text --delay 1h --backoff 1m,10m",
    ],
    loadAction: async () => (await actions()).enqueue,
  },
  {
    name: "queue list",
    group: "queues",
    summary: "list messages with their attempts and last error",
    parameters: ["QUEUE"],
    longRunning: true,
    options: [
      STATE,
      { name: "limit", value: "N", summary: "maximum number of messages (default: 100, or all with --json)" },
      DATABASE,
    ],
    details:
      `The time is when a message became ready, is due or failed. --json prints whole messages and errors.`,
    examples: ["drafty queue list mail --state failed", "drafty queue list default --db default --json"],
    loadAction: async () => (await actions()).list,
  },
  {
    name: "queue retry",
    group: "queues",
    summary: "make one or all failed messages ready again",
    parameters: ["QUEUE", "[ID]"],
    longRunning: true,
    options: [{ name: "all", summary: "retry all failed messages" }, DATABASE],
    details: `Each message gets all its attempts back. Exits with code 1 if no failed message has the ID.`,
    examples: ["drafty queue retry mail 000000000000002a0000", "drafty queue retry mail --all"],
    loadAction: async () => (await actions()).retry,
  },
  {
    name: "queue cancel",
    group: "queues",
    destructive: true,
    unavailableInRepl: "it asks for confirmation",
    summary: "delete one message",
    parameters: ["QUEUE", "ID"],
    options: [DATABASE, YES_OPTION],
    details: `Asks first on a terminal. Exits with code 1 if there is no such message.`,
    examples: ["drafty queue cancel mail 000000000000002a0000"],
    loadAction: async () => (await actions()).cancel,
  },
  {
    name: "queue purge",
    group: "queues",
    destructive: true,
    unavailableInRepl: "it asks for confirmation",
    summary: "delete all messages, or those in one state",
    parameters: ["QUEUE"],
    longRunning: true,
    options: [STATE, DATABASE, YES_OPTION],
    details: `Asks first on a terminal. Messages that arrive during the purge may be deleted too.`,
    examples: ["drafty queue purge mail --state failed"],
    loadAction: async () => (await actions()).purge,
  },
];
