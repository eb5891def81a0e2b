/**
 * The commands of a node's console. Help, completion and execution all use this one table.
 *
 * Each command runs within a turn of the node and describes what it finds there. None may take long.
 *
 * @module
 */
import type { RaftView, WishedRole } from "../../raft/mod.ts";
import type { Replica } from "../../replica/mod.ts";
import { entryLines } from "./entries.ts";
import type { MessageCounts, Narrator, ServerMessages } from "../log/message_logger.ts";

/** The messages that wait for another node. */
export interface LinkReport {
  readonly node: number;
  readonly isOpen: boolean;
  readonly messageCount: number;
  readonly bytes: number;
}

/** The node that a console belongs to. */
export interface ConsoleNode {
  readonly replica: Pick<
    Replica<{ readonly luid: string }>,
    | "view"
    | "readEntries"
    | "store"
    | "status"
    | "waitingRequests"
    | "nextWakeMs"
    | "hasWork"
    | "wishFor"
  >;
  readonly narrator: Narrator;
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

/** The settings of one console. */
export interface Switches {
  serverMsgs: ServerMessages;
  clientMsgs: boolean;
}

export interface ConsoleCommand {
  readonly name: string;
  readonly aliases?: readonly string[];
  /** The names of the parameters. `[X]` is optional. */
  readonly parameters: readonly string[];
  /** The possible values of the first parameter, for completion. */
  readonly choices?: readonly string[];
  readonly summary: string;
  /** Returns lines for people. Throws a {@linkcode ConsoleError} if the command cannot be carried out. */
  readonly run: (node: ConsoleNode, words: readonly string[], switches: Switches) => readonly string[];
}

/** A typed command cannot be carried out. */
export class ConsoleError extends Error {}

const SHOWN_ENTRIES = 20;
const SHOWN_REQUESTS = 20;

export const QUIT = "quit";

export const CONSOLE_COMMANDS: readonly ConsoleCommand[] = [
  {
    name: "help",
    aliases: ["?"],
    parameters: [],
    summary: "these commands",
    run: () =>
      CONSOLE_COMMANDS.map(({ name, parameters, summary }) =>
        `${[name, ...parameters].join(" ")}: ${summary}`
      ),
  },
  {
    name: QUIT,
    aliases: ["exit"],
    parameters: [],
    summary: "leave, as Ctrl-C does; on the node's own terminal, stop the node",
    run: () => [],
  },
  {
    name: "uptime",
    parameters: [],
    summary: "how long the node runs, and has the role that it has",
    run: ({ replica, uptimeMs }) => {
      const { node, role, roleMs, roleReason } = replica.status();
      return [
        `node ${node} has run for ${duration(uptimeMs())}`,
        `${role} for ${duration(roleMs)}: ${roleReason}`,
      ];
    },
  },
  {
    name: "term",
    parameters: [],
    summary: "the current term, and who has this node's vote in it",
    run: ({ replica }) => {
      const { currentTerm, votedFor, leader } = replica.view();
      const vote = votedFor === 0 ? "no vote given in it" : `voted for node ${votedFor}`;
      return [`term ${currentTerm}, ${vote}, ${leader === 0 ? "no leader known" : `led by node ${leader}`}`];
    },
  },
  {
    name: "log",
    parameters: ["[FROM]", "[TO]"],
    summary: `entries of the log, by default the last ${SHOWN_ENTRIES}`,
    run: ({ replica }, [from, to]) => {
      const view = replica.view();
      const first = from === undefined
        ? Math.max(1, view.log.base.index + 1, view.lastLogIndex - SHOWN_ENTRIES + 1)
        : entryIndex("FROM", from);
      return entryLines(replica, first, to === undefined ? view.lastLogIndex : entryIndex("TO", to));
    },
  },
  {
    name: "show_log",
    aliases: ["show-log"],
    parameters: [],
    summary: "the log from its beginning",
    run: ({ replica }) => entryLines(replica, 1, replica.view().lastLogIndex),
  },
  {
    name: "log_length",
    aliases: ["log_length?", "log-length"],
    parameters: [],
    summary: "how long the log is, and how far it is on disk, committed and applied",
    run: ({ replica }) => {
      const { lastLogIndex, commitIndex, lastApplied, log, snapshot } = replica.view();
      return [
        `${
          counted(lastLogIndex, "entry", "entries")
        }: ${log.durableIndex} on disk, ${commitIndex} committed, ${lastApplied} applied`,
        ...(snapshot.index === 0 ? [] : [`a snapshot stands for the first ${snapshot.index}`]),
      ];
    },
  },
  {
    name: "app",
    parameters: [],
    summary: "the state machine that the log is applied to",
    run: ({ replica: { store } }) => [
      `${
        store.machine.itemCount === undefined ? "a state" : counted(store.machine.itemCount, "key")
      } with ${store.approximateBytes} B, as of entry ${store.lastApplied}`,
      `digest ${store.digest.toString(16).padStart(8, "0")}: the same on every node that has applied as much`,
    ],
  },
  {
    name: "stats",
    parameters: [],
    summary: "how many messages of each kind there were",
    run: ({ narrator }) => [
      countsLine("sent to nodes", narrator.sentCounts),
      countsLine("heard from nodes", narrator.receivedCounts),
      countsLine("asked by clients", narrator.requestCounts),
    ],
  },
  {
    name: "timers",
    parameters: [],
    summary: "what happens next if nothing comes",
    run: (node) => [timerLine(node)],
  },
  {
    name: "tasks",
    parameters: [],
    summary: "what the node is doing side by side",
    run: (node) => [
      ...roleTasks(node.replica.view()),
      ...node.links().filter(({ isOpen }) => isOpen).map(({ node }) =>
        `keeps a connection open to node ${node}`
      ),
      connectionsLine(node.connectionCounts()),
      ...(node.replica.hasWork ? ["takes a snapshot"] : []),
    ],
  },
  {
    name: "pend",
    parameters: [],
    summary: "what waits: to be sent, written, committed and applied, and the next timer",
    run: (node) => {
      const { lastLogIndex, commitIndex, lastApplied, log } = node.replica.view();
      return [
        ...node.links().map(({ node, messageCount, bytes }) =>
          `to node ${node}: ${counted(messageCount, "message")} under way, ${bytes} B not begun`
        ),
        `entries that wait: ${lastLogIndex - log.durableIndex} for the disk, ${
          Math.max(0, lastLogIndex - commitIndex)
        } for a majority, ${commitIndex - lastApplied} to be applied`,
        timerLine(node),
      ];
    },
  },
  {
    name: "client-queue",
    parameters: [],
    summary: "the clients that wait for an answer, and what for",
    run: ({ replica }) => {
      const { nowMs } = replica.view();
      const waiting = [...replica.waitingRequests()];
      const lines = waiting.slice(0, SHOWN_REQUESTS).map(({ asker, what, sinceMs }) =>
        `${asker.luid} waits for ${what}${sinceMs === undefined ? "" : ` since ${duration(nowMs - sinceMs)}`}`
      );
      if (waiting.length > lines.length) lines.push(`and ${waiting.length - lines.length} more`);
      return lines.length === 0 ? ["no client waits for an answer"] : lines;
    },
  },
  {
    name: "client-msgs",
    parameters: ["[on|off]"],
    choices: ["on", "off"],
    summary: "show what clients ask and are answered, or stop that; greetings and status are only counted",
    run: (_node, [word], switches) => {
      switches.clientMsgs =
        chosen("client-msgs", word, ["on", "off"], switches.clientMsgs ? "off" : "on") === "on";
      return [`messages of clients are ${switches.clientMsgs ? "shown" : "not shown"}`];
    },
  },
  {
    name: "server-msgs",
    parameters: ["[on|off|all]"],
    choices: ["on", "off", "all"],
    summary:
      "show what nodes tell each other, or stop that; heartbeats are only counted (stats), but with all",
    run: (_node, [word], switches) => {
      const next = switches.serverMsgs === "off" ? "on" : "off";
      switches.serverMsgs = chosen("server-msgs", word, ["on", "off", "all"], next);
      return [`messages between nodes are ${SHOWN[switches.serverMsgs]}`];
    },
  },
  {
    name: "new-state",
    parameters: ["[follower|candidate|leader]"],
    choices: ["follower", "candidate", "leader"],
    summary: "step down, stand for election, or ask to lead; by default the next of these",
    run: ({ replica }, [word]) => {
      const { role } = replica.view();
      const next = role === "follower" ? "candidate" : role === "leader" ? "follower" : "leader";
      replica.wishFor(chosen<WishedRole>("new-state", word, ["follower", "candidate", "leader"], next));
      return []; // what comes of it is news
    },
  },
  {
    name: "destination_addresses",
    aliases: ["destination-addresses"],
    parameters: [],
    summary: "where the other members are found",
    run: ({ replica }) => {
      const { configuration: { members }, id: self } = replica.view();
      const others = members.filter(({ id }) => id !== self);
      return others.length === 0
        ? ["there are no other members"]
        : others.map(({ id, host, peerPort }) => `node ${id} at ${host}:${peerPort}`);
    },
  },
];

const SHOWN: Readonly<Record<ServerMessages, string>> = {
  off: "not shown",
  on: "shown, without heartbeats",
  all: "shown, heartbeats too",
};

function chosen<Word extends string>(
  command: string,
  word: string | undefined,
  words: readonly Word[],
  otherwise: Word,
): Word {
  if (word === undefined) return otherwise;
  const found = words.find((each) => each === word.toLowerCase());
  if (found !== undefined) return found;
  throw new ConsoleError(`${command} ${word} is not known; give ${words.join(", ")}, or nothing`);
}

function entryIndex(name: string, word: string): number {
  if (/^\d{1,15}$/.test(word)) return Number(word);
  throw new ConsoleError(`${name} ${word} is not the index of an entry; give a whole number, as in log 1 20`);
}

function countsLine(what: string, counts: MessageCounts): string {
  const parts = [
    ...(counts.heartbeats === 0 ? [] : [`${counts.heartbeats} heartbeats`]),
    ...[...counts].map(([type, count]) => `${count} ${type}`),
  ];
  return `${what}: ${parts.length === 0 ? "nothing yet" : parts.join(", ")}`;
}

function timerLine({ replica, now, config }: ConsoleNode): string {
  const { heartbeatMs, electionTimeoutMs: { min, max } } = config;
  const leftMs = duration(Math.max(0, replica.nextWakeMs() - now()));
  const { id, role, configuration: { members } } = replica.view();
  if (role === "follower" && members.some((member) => member.id === id && member.role === "learner")) {
    return "nothing: a learner does not stand for election, and waits for the leader";
  }
  switch (role) {
    case "leader":
      return `the next heartbeat leaves in ${leftMs}, one every ${duration(heartbeatMs)}`;
    case "rejoining":
      return `it asks the others again in ${leftMs}`;
    case "follower":
      return `it stands for election in ${leftMs} unless a leader is heard from (after ${min} to ${max} ms of silence)`;
    default:
      return `it stands anew in ${leftMs} unless the election is decided (after ${min} to ${max} ms)`;
  }
}

function roleTasks({ part, nowMs, configuration }: RaftView): string[] {
  switch (part.name) {
    case "leader":
      return [
        "leads",
        ...[...part.progress].map(([node, { mode, matchIndex }]) =>
          `${TO_FOLLOWERS[mode]} node ${node}, which has all up to entry ${matchIndex}`
        ),
        ...(part.transfer === undefined ? [] : [`hands the leadership over to node ${part.transfer.to}`]),
      ];
    case "follower":
      return [
        part.leader === 0
          ? "waits for a leader"
          : `follows node ${part.leader}, heard from ${duration(nowMs - part.heardMs)} ago`,
      ];
    case "preCandidate":
    case "candidate": {
      const voters = configuration.members.filter(({ role }) => role === "voter").length;
      return [`stands for election: ${part.granted.length} of ${voters} votes, ${part.refused.size} refused`];
    }
    case "rejoining":
      return ["asks the others what it promised, and takes no part meanwhile"];
  }
}

const TO_FOLLOWERS = {
  probe: "looks for the end of",
  replicate: "replicates to",
  snapshot: "sends a snapshot to",
};

function connectionsLine({ clients, peers }: { readonly clients: number; readonly peers: number }): string {
  return `listens to ${counted(clients, "connection")} of clients and ${peers} of nodes`;
}

/** "1 message", "3 messages". */
function counted(count: number, one: string, several = `${one}s`): string {
  return `${count} ${count === 1 ? one : several}`;
}

/** "310 ms", "4.2 s", "12 min", "5 h". */
function duration(ms: number): string {
  if (ms < 1_000) return `${Math.max(0, Math.round(ms))} ms`;
  if (ms < 90_000) return `${(ms / 1_000).toFixed(1)} s`;
  return ms < 90 * 60_000 ? `${Math.round(ms / 60_000)} min` : `${(ms / 3_600_000).toFixed(1)} h`;
}
