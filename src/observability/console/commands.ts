/**
 * The console's command table, which drives help, completion and execution.
 *
 * Commands run synchronously inside an event loop iteration, so they must be fast.
 *
 * @module
 */
import { formatHost } from "../../config/addresses/mod.ts";
import type { RaftView, RequestedRole } from "../../raft/mod.ts";
import type { Replica } from "../../replica/mod.ts";
import { formatEntries } from "./entries.ts";
import type { MessageCounts, MessageLogger, ServerMessages } from "../log/message_logger.ts";
import { formatCount, formatDuration } from "../../text/mod.ts";

/** The state of the send queue for one peer. */
export interface LinkReport {
  readonly node: number;
  readonly isOpen: boolean;
  readonly messageCount: number;
  readonly bytes: number;
}

/** The parts of a node that console commands can access. */
export interface ConsoleNode {
  readonly replica: Pick<
    Replica<{ readonly luid: string }>,
    | "view"
    | "readEntries"
    | "store"
    | "status"
    | "pendingRequests"
    | "nextWakeMs"
    | "hasWork"
    | "requestRole"
  >;
  readonly messageLogger: MessageLogger;
  readonly config: {
    readonly heartbeatMs: number;
    readonly electionTimeoutMs: { readonly min: number; readonly max: number };
  };
  /** The clock that the replica uses. */
  readonly now: () => number;
  readonly uptimeMs: () => number;
  readonly links: () => readonly LinkReport[];
  readonly connectionCounts: () => { readonly clients: number; readonly peers: number };
}

export interface ConsoleSettings {
  serverMsgs: ServerMessages;
  clientMsgs: boolean;
}

export interface ConsoleCommand {
  readonly name: string;
  readonly aliases?: readonly string[];
  /** Parameter names; `[X]` is optional. */
  readonly parameters: readonly string[];
  /** The possible values of the first parameter, for completion. */
  readonly choices?: readonly string[];
  readonly summary: string;
  /** Returns the output lines. Throws {@linkcode ConsoleError} on invalid input. */
  readonly run: (node: ConsoleNode, words: readonly string[], settings: ConsoleSettings) => readonly string[];
}

/** An unknown command or an invalid argument. */
export class ConsoleError extends Error {}

const SHOWN_ENTRIES = 20;
const SHOWN_REQUESTS = 20;

export const QUIT = "quit";

export const CONSOLE_COMMANDS: readonly ConsoleCommand[] = [
  {
    name: "help",
    aliases: ["?"],
    parameters: [],
    summary: "list the commands",
    run: () =>
      CONSOLE_COMMANDS.map(({ name, parameters, summary }) =>
        `${[name, ...parameters].join(" ")}: ${summary}`
      ),
  },
  {
    name: QUIT,
    aliases: ["exit"],
    parameters: [],
    summary: "exit the console (Ctrl-C); on the node's own terminal, stop the node",
    run: () => [],
  },
  {
    name: "uptime",
    parameters: [],
    summary: "show the uptime and the time in the current role",
    run: ({ replica, uptimeMs }) => {
      const { node, role, roleMs, roleReason } = replica.status();
      return [
        `node ${node} has been up for ${formatDuration(uptimeMs())}`,
        `${role} for ${formatDuration(roleMs)}: ${roleReason}`,
      ];
    },
  },
  {
    name: "term",
    parameters: [],
    summary: "show the current term, vote and leader",
    run: ({ replica }) => {
      const { currentTerm, votedFor, leader } = replica.view();
      const vote = votedFor === 0 ? "no vote cast" : `voted for node ${votedFor}`;
      return [
        `term ${currentTerm}, ${vote}, ${leader === 0 ? "leader unknown" : `leader is node ${leader}`}`,
      ];
    },
  },
  {
    name: "log",
    parameters: ["[FROM]", "[TO]"],
    summary: `show log entries (default: the last ${SHOWN_ENTRIES})`,
    run: ({ replica }, [from, to]) => {
      const view = replica.view();
      const first = from === undefined
        ? Math.max(1, view.log.base.index + 1, view.lastLogIndex - SHOWN_ENTRIES + 1)
        : parseIndex("FROM", from);
      return formatEntries(replica, first, to === undefined ? view.lastLogIndex : parseIndex("TO", to));
    },
  },
  {
    name: "show_log",
    aliases: ["show-log"],
    parameters: [],
    summary: "show the log from the first entry",
    run: ({ replica }) => formatEntries(replica, 1, replica.view().lastLogIndex),
  },
  {
    name: "log_length",
    aliases: ["log_length?", "log-length"],
    parameters: [],
    summary: "show how many entries are logged, persisted, committed and applied",
    run: ({ replica }) => {
      const { lastLogIndex, commitIndex, lastApplied, log, snapshot } = replica.view();
      return [
        `${
          formatCount(lastLogIndex, "entry", "entries")
        }: ${log.durableIndex} on disk, ${commitIndex} committed, ${lastApplied} applied`,
        ...(snapshot.index === 0 ? [] : [`a snapshot covers the first ${snapshot.index}`]),
      ];
    },
  },
  {
    name: "app",
    parameters: [],
    summary: "show the state machine's size and digest",
    run: ({ replica: { store } }) => [
      `${store.machine.itemCount === undefined ? "state" : formatCount(store.machine.itemCount, "key")}, ` +
      `${store.approximateBytes} B, as of entry ${store.lastApplied}`,
      store.slicer.isPaused
        ? `no digest while entry ${store.lastApplied + 1} is being applied`
        : `digest ${store.digest.toString(16).padStart(8, "0")} (identical on all nodes at this index)`,
    ],
  },
  {
    name: "stats",
    parameters: [],
    summary: "show message counts by type",
    run: ({ messageLogger }) => [
      countsLine("sent to peers", messageLogger.sentCounts),
      countsLine("received from peers", messageLogger.receivedCounts),
      countsLine("client requests", messageLogger.requestCounts),
    ],
  },
  {
    name: "timers",
    parameters: [],
    summary: "show the next timeout",
    run: (node) => [timerLine(node)],
  },
  {
    name: "tasks",
    parameters: [],
    summary: "show the node's concurrent tasks",
    run: (node) => [
      ...roleTasks(node.replica.view()),
      ...node.links().filter(({ isOpen }) => isOpen).map(({ node }) => `connected to node ${node}`),
      connectionsLine(node.connectionCounts()),
      ...(node.replica.hasWork ? ["taking a snapshot"] : []),
    ],
  },
  {
    name: "pend",
    parameters: [],
    summary: "show pending messages, pending entries and the next timeout",
    run: (node) => {
      const { lastLogIndex, commitIndex, lastApplied, log } = node.replica.view();
      return [
        ...node.links().map(({ node, messageCount, bytes }) =>
          `to node ${node}: ${formatCount(messageCount, "message")} in flight, ${bytes} B queued`
        ),
        `pending entries: ${lastLogIndex - log.durableIndex} to persist, ` +
        `${Math.max(0, lastLogIndex - commitIndex)} to commit, ${commitIndex - lastApplied} to apply`,
        timerLine(node),
      ];
    },
  },
  {
    name: "client-queue",
    parameters: [],
    summary: "show pending client requests",
    run: ({ replica }) => {
      const { nowMs } = replica.view();
      const waiting = [...replica.pendingRequests()];
      const lines = waiting.slice(0, SHOWN_REQUESTS).map(({ requester, waitingFor, sinceMs }) =>
        `${requester.luid} is waiting for ${waitingFor}${
          sinceMs === undefined ? "" : ` (${formatDuration(nowMs - sinceMs)})`
        }`
      );
      if (waiting.length > lines.length) lines.push(`and ${waiting.length - lines.length} more`);
      return lines.length === 0 ? ["no pending client requests"] : lines;
    },
  },
  {
    name: "client-msgs",
    parameters: ["[on|off]"],
    choices: ["on", "off"],
    summary: "toggle the display of client messages, except handshakes and status requests",
    run: (_node, [word], settings) => {
      settings.clientMsgs =
        parseChoice("client-msgs", word, ["on", "off"], settings.clientMsgs ? "off" : "on") === "on";
      return [`client messages are ${settings.clientMsgs ? "shown" : "hidden"}`];
    },
  },
  {
    name: "server-msgs",
    parameters: ["[on|off|all]"],
    choices: ["on", "off", "all"],
    summary: 'toggle the display of peer messages; "all" includes heartbeats',
    run: (_node, [word], settings) => {
      const next = settings.serverMsgs === "off" ? "on" : "off";
      settings.serverMsgs = parseChoice("server-msgs", word, ["on", "off", "all"], next);
      return [`peer messages are ${VISIBILITY_LABELS[settings.serverMsgs]}`];
    },
  },
  {
    name: "new-state",
    parameters: ["[follower|candidate|leader]"],
    choices: ["follower", "candidate", "leader"],
    summary: "step down, start an election, or request leadership (default: the next role)",
    run: ({ replica }, [word]) => {
      const { role } = replica.view();
      const next = role === "follower" ? "candidate" : role === "leader" ? "follower" : "leader";
      replica.requestRole(
        parseChoice<RequestedRole>("new-state", word, ["follower", "candidate", "leader"], next),
      );
      return []; // the outcome is reported as an event
    },
  },
  {
    name: "destination_addresses",
    aliases: ["destination-addresses"],
    parameters: [],
    summary: "show the peers' addresses",
    run: ({ replica }) => {
      const { configuration: { members }, id: self } = replica.view();
      const others = members.filter(({ id }) => id !== self);
      return others.length === 0
        ? ["no peers"]
        : others.map(({ id, host, peerPort }) => `node ${id} at ${formatHost(host)}:${peerPort}`);
    },
  },
];

const VISIBILITY_LABELS: Readonly<Record<ServerMessages, string>> = {
  off: "hidden",
  on: "shown, except heartbeats",
  all: "shown, including heartbeats",
};

function parseChoice<Word extends string>(
  command: string,
  word: string | undefined,
  words: readonly Word[],
  fallback: Word,
): Word {
  if (word === undefined) return fallback;
  const found = words.find((each) => each === word.toLowerCase());
  if (found !== undefined) return found;
  throw new ConsoleError(`${command}: invalid argument "${word}"; expected one of ${words.join(", ")}`);
}

function parseIndex(name: string, word: string): number {
  if (/^\d{1,15}$/.test(word)) return Number(word);
  throw new ConsoleError(`${name} must be a log index, got "${word}"; for example: log 1 20`);
}

function countsLine(what: string, counts: MessageCounts): string {
  const parts = [
    ...(counts.heartbeats === 0 ? [] : [`${counts.heartbeats} heartbeats`]),
    ...[...counts].map(([type, count]) => `${count} ${type}`),
  ];
  return `${what}: ${parts.length === 0 ? "none" : parts.join(", ")}`;
}

function timerLine({ replica, now, config }: ConsoleNode): string {
  const { heartbeatMs, electionTimeoutMs: { min, max } } = config;
  const remaining = formatDuration(Math.max(0, replica.nextWakeMs() - now()));
  const { id, role, configuration: { members } } = replica.view();
  if (role === "follower" && members.some((member) => member.id === id && member.role === "learner")) {
    return "no election timeout: this node is a learner";
  }
  switch (role) {
    case "leader":
      return `next heartbeat in ${remaining} (every ${formatDuration(heartbeatMs)})`;
    case "rejoining":
      return `next rejoin request in ${remaining}`;
    case "follower":
      return `election starts in ${remaining} unless a leader makes contact (timeout ${min} to ${max} ms)`;
    case "preCandidate":
    case "candidate":
      return `election restarts in ${remaining} unless it is decided (timeout ${min} to ${max} ms)`;
  }
}

function roleTasks({ roleState, nowMs, configuration }: RaftView): string[] {
  switch (roleState.name) {
    case "leader":
      return [
        "leading",
        ...[...roleState.progress].map(([node, { mode, matchIndex }]) =>
          `${REPLICATION_MODE_LABELS[mode]} node ${node} (match index ${matchIndex})`
        ),
        ...(roleState.transfer === undefined
          ? []
          : [`transferring leadership to node ${roleState.transfer.to}`]),
      ];
    case "follower":
      return [
        roleState.leader === 0
          ? "waiting for a leader"
          : `following node ${roleState.leader}, last contact ${
            formatDuration(nowMs - roleState.lastContactMs)
          } ago`,
      ];
    case "preCandidate":
    case "candidate": {
      const voters = configuration.members.filter(({ role }) => role === "voter").length;
      return [
        `campaigning: ${roleState.granted.length} of ${voters} votes granted, ${roleState.rejected.size} rejected`,
      ];
    }
    case "rejoining":
      return ["rejoining: not voting or replicating until the peers admit this node"];
  }
}

const REPLICATION_MODE_LABELS = {
  probe: "probing",
  replicate: "replicating to",
  snapshot: "sending a snapshot to",
};

function connectionsLine({ clients, peers }: { readonly clients: number; readonly peers: number }): string {
  return `serving ${formatCount(clients, "client connection")} and ${formatCount(peers, "peer connection")}`;
}
