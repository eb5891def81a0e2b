/**
 * Observes a simulated world between events and records frames. Only `drop` changes the course of a run.
 *
 * @module
 */
import { type Entry, splitBatches } from "../../packraft/mod.ts";
import type { Transit } from "../platform/mod.ts";
import { RAFT_RULES, type RaftView, type Rules } from "../../src/raft/mod.ts";
import {
  checkLinearizability,
  decodePackets,
  describeViolation,
  type Host,
  type InvariantName,
  INVARIANTS,
  type Mutant,
  type World,
} from "../mod.ts";
import { describeEntry, describeOperation, describePacket, previewText } from "./describe.ts";
import type { Frame, LogCell, Message, NodeState, Recording, RunEvent, Violation } from "./recording.ts";

const MAX_LOG_CELLS = 40;
const MAX_OPERATIONS = 5;
/** A disk is shown as slow if an fsync takes this long. */
const MIN_SLOW_SYNC_MS = 50;

/**
 * The invariants that the page always lists, with their titles. Others are listed only if they are the first
 * to be violated or end the run.
 */
const LISTED_INVARIANTS: Partial<Record<InvariantName, string>> = {
  "election-safety": "Election Safety",
  "leader-append-only": "Leader Append-Only",
  "log-matching": "Log Matching",
  "leader-completeness": "Leader Completeness",
  "state-machine-safety": "State Machine Safety",
  "one-vote-per-term": "One vote per term",
  "committed-on-quorum": "Commit on a majority",
  "linearizability": "Linearizability",
};

export class Recorder {
  /** The mutant whose rules are in effect. */
  bug: Mutant | undefined;
  /** The time after which the rules decide correctly, whatever `bug` is. */
  bugEndMs = Infinity;
  #world!: World;
  #isInteractive = false;
  readonly #frames: Frame[] = [];
  readonly #violations: (Violation & { readonly invariant: InvariantName })[] = [];
  /** The ids of the operations whose responses were reported as not linearizable. */
  readonly #inconsistentIds = new Set<number>();
  readonly #nodes = new Map<Host, { readonly view: RaftView | undefined; readonly state: NodeState }>();
  #events: RunEvent[] = [];
  #inFlight: Message[] = [];
  readonly #transits = new WeakMap<Message, Transit>();
  #messageCount = 0;
  #arrived: Message[] = [];
  #operations: Frame["operations"] = [];
  #keys: string[] = [];
  #historyEventCount = 0;

  /** Starts recording `world`. Must be called before the hosts start. */
  attach(world: World): void {
    this.#world = world;
    world.beforeStep = () => this.#capture();
    world.network.onTransit = (transit) => this.#onTransit(transit);
  }

  /** Lets the run continue after a violation, and checks linearizability after every operation. */
  tolerateViolations(): void {
    this.#isInteractive = true;
    this.#world.checker.onViolation = ({ invariant, message }) => {
      if (invariant in LISTED_INVARIANTS || this.#violations.length === 0) {
        this.addViolation(invariant, message);
      }
    };
  }

  /**
   * Returns Raft rules that behave as in the mutant currently in `this.bug`, or correctly if there is none,
   * and that record each wrong decision as an event. `mutants` must include every mutant that may be switched
   * on.
   */
  instrumentRules(mutants: readonly Mutant[]): Partial<Rules> {
    const names = mutants.flatMap(({ rules = {} }) => Object.keys(rules) as (keyof Rules)[]);
    const decide = (name: keyof Rules, args: unknown[]) => {
      const correct = Reflect.apply(RAFT_RULES[name], undefined, args);
      if (this.#world.queue.nowMs > this.bugEndMs) return correct;
      const actual = Reflect.apply(this.bug?.rules?.[name] ?? RAFT_RULES[name], undefined, args);
      if (actual !== correct) {
        const difference = typeof actual === "object" ? "a wrong result" : `${actual} instead of ${correct}`;
        this.addEvent("bug", `${this.bug?.summary} (${name} returned ${difference})`);
      }
      return actual;
    };
    return Object.fromEntries(names.map((name) => [name, (...args: unknown[]) => decide(name, args)]));
  }

  get inFlight(): readonly Message[] {
    return this.#inFlight;
  }

  /**
   * Drops the in-flight message with this id. Does nothing if the message has arrived or was already dropped.
   */
  drop(id: number): void {
    const message = this.#inFlight.find((message) => message.id === id);
    if (message === undefined || message.droppedAtMs !== undefined) return;
    this.#transits.get(message)?.drop();
    // Earlier frames share the original.
    this.#inFlight[this.#inFlight.indexOf(message)] = { ...message, droppedAtMs: this.#world.queue.nowMs };
    const { name, from, to } = message;
    this.addEvent("fault", `${name} from ${formatHost(from)} to ${formatHost(to)} is dropped`);
  }

  addEvent(kind: string, text: string): void {
    this.#takeTrace();
    this.#events.push({ kind, text });
  }

  /** Records a violation, unless it is the same as an earlier one. Some checks repeat theirs at every step. */
  addViolation(invariant: InvariantName, message: string): void {
    const [text = "", ...details] = message.split("\n");
    if (this.#violations.some((known) => known.invariant === invariant && known.text === text)) return;
    const title = LISTED_INVARIANTS[invariant] ?? invariant;
    const atMs = this.#world.queue.nowMs;
    this.#violations.push({ invariant, title, atMs, text, details: details.join("\n") });
    this.addEvent("violation", `${title} is violated`);
  }

  finish(): Pick<Recording, "frames" | "invariants" | "violations" | "maxTimeoutMs" | "endMs" | "traceHash"> {
    this.#capture();
    const { settings, queue, trace } = this.#world;
    const names = new Set([
      ...Object.keys(LISTED_INVARIANTS) as InvariantName[],
      ...this.#violations.map(({ invariant }) => invariant),
    ]);
    return {
      frames: this.#frames,
      invariants: [...names].map((name) => ({
        name,
        title: LISTED_INVARIANTS[name] ?? name,
        description: `${INVARIANTS[name].description} (${INVARIANTS[name].source})`,
      })),
      violations: this.#violations,
      maxTimeoutMs: settings.electionTimeoutMs.max,
      endMs: queue.nowMs,
      traceHash: trace.hash,
    };
  }

  #takeTrace(): void {
    for (const { kind, text } of this.#world.trace.lines.splice(0)) {
      // Use the diagram's names, and omit details that the message inspector has.
      const short = text.replace(/ \((request: .*|sequence \d+)\)$/, "").replace(
        "preCandidate",
        "pre-candidate",
      );
      this.#events.push({
        kind,
        text: this.#isInteractive ? short.replace(/client \d+/, "the client") : short,
      });
    }
  }

  #onTransit(transit: Transit): void {
    const { from, to, bytes, arriveMs } = transit;
    const departMs = this.#world.queue.nowMs;
    try {
      for (const packet of decodePackets(bytes)) {
        const description = describePacket(packet, from);
        if (description === undefined) continue;
        const message = { id: ++this.#messageCount, from, to, departMs, arriveMs, ...description };
        this.#inFlight.push(message);
        this.#transits.set(message, transit);
      }
    } catch {
      // A partial or corrupt frame is for its receiver to handle.
    }
  }

  #capture(): void {
    const { queue: { nowMs: atMs }, hosts } = this.#world;
    const previous = this.#frames.at(-1);
    const isSameTime = previous?.atMs === atMs;
    if (!isSameTime) this.#arrived = [];
    this.#captureArrivals();
    this.#captureOperations();
    this.#takeTrace();
    const nodes = hosts.filter(({ status }) => status !== "nonMember").map((host) => this.#captureNode(host));
    const messages = [...this.#arrived, ...this.#inFlight];
    const isUnchanged = this.#events.length === 0 && previous?.operations === this.#operations &&
      hasSameItems(previous.nodes, nodes) && hasSameItems(previous.messages, messages);
    if (isUnchanged) return;
    const all = [...(isSameTime ? this.#frames.pop()?.events ?? [] : []), ...this.#events.splice(0)];
    // A fault and its host log the same line.
    const events = [...new Map(all.map((event) => [event.text, event])).values()];
    const links = findFaultyLinks(this.#world);
    this.#frames.push({
      atMs,
      events,
      nodes,
      messages,
      links,
      operations: this.#operations,
      bug: this.bug?.name,
    });
  }

  #captureArrivals(): void {
    const { queue: { nowMs }, network, hosts } = this.#world;
    const arrived = this.#inFlight.filter(({ arriveMs, droppedAtMs }) =>
      arriveMs <= nowMs && droppedAtMs === undefined
    );
    this.#inFlight = this.#inFlight.filter(({ arriveMs }) => arriveMs > nowMs);
    this.#arrived.push(...arrived);
    // An arrival precedes the events that it caused. The trace already reports messages on cut links.
    this.#events.unshift(
      ...arrived.filter(({ from, to }) => !network.isCut(from, to)).map(({ from, to, name }) => ({
        kind: "arrival",
        text: `${name} from ${formatHost(from)} reaches ${formatHost(to)}${
          hosts[to - 1]?.isUp === false ? ", which is down" : ""
        }`,
      })),
    );
  }

  #captureOperations(): void {
    const { history } = this.#world;
    const eventCount = history.eventCount + history.failedIds.size;
    if (eventCount === this.#historyEventCount) return;
    this.#historyEventCount = eventCount;
    const operations = history.operations().slice(-MAX_OPERATIONS);
    this.#operations = operations.map((each) => describeOperation(each, history.failedIds.has(each.id)));
    this.#keys = [...new Set(operations.map(({ key }) => key))].sort();
    if (this.#isInteractive) this.#checkResponses();
  }

  /** Reports each response that is not linearizable. It is then left out, or it would hide the later ones. */
  #checkResponses(): void {
    const all = this.#world.history.operations();
    const verdict = checkLinearizability(all.filter(({ id }) => !this.#inconsistentIds.has(id)));
    if (verdict.outcome !== "violation") return;
    for (const operation of verdict.unexplained) {
      this.#inconsistentIds.add(operation.id);
      const { text, result } = describeOperation(operation, false);
      this.addViolation(
        "linearizability",
        `no order of the requests explains the result of request ${all.indexOf(operation) + 1}, ` +
          `${text} → ${result}\n${describeViolation(verdict)}`,
      );
    }
    this.#checkResponses();
  }

  #captureNode(host: Host): NodeState {
    const { id, isPaused, stopReason } = host;
    const view = host.view();
    const before = this.#nodes.get(host);
    const isWiped = view === undefined && host.disk.paths().length === 0;
    const hasSlowDisk = host.diskFaults.syncMs >= MIN_SLOW_SYNC_MS;
    const hasSameFaults = before?.state.isPaused === isPaused && before.state.hasSlowDisk === hasSlowDisk &&
      before.state.stopReason === stopReason;
    // A server returns the same view until its next input.
    if (hasSameFaults && before.view === view && !isWiped) return before.state;
    const { hardState, durable } = this.#world.checker.diskOf(id);
    const { currentTerm, votedFor } = view ?? (isWiped ? { currentTerm: 0, votedFor: 0 } : hardState);
    const log = isWiped ? [] : describeLog(view, durable);
    const members = view?.configuration.members ?? [];
    const isLearner = view?.role === "follower" &&
      members.find((member) => member.id === id)?.role === "learner";
    const hasTimer = view !== undefined && view.role !== "leader" && view.role !== "rejoining" && !isPaused;
    const quorum = RAFT_RULES.quorum(members.filter(({ role }) => role === "voter").length);
    const state: NodeState = {
      id,
      role: isLearner ? "learner" : view?.role ?? "down",
      stopReason,
      isPaused,
      hasSlowDisk,
      currentTerm,
      votedFor,
      commitIndex: view?.commitIndex ?? 0,
      lastApplied: view?.lastApplied ?? 0,
      durableIndex: view?.log.durableIndex ?? log.at(-1)?.index ?? 0,
      progress: [...view?.progress ?? []].map(([id, { nextIndex, matchIndex }]) => ({
        id,
        nextIndex,
        matchIndex,
      })),
      timeoutAtMs: hasTimer ? this.#world.queue.nowMs + view.electionDeadlineMs - view.nowMs : undefined,
      votes: view && "granted" in view.roleState
        ? { count: new Set(view.roleState.granted).size, quorum }
        : undefined,
      log: before !== undefined && hasSameItems(before.state.log, log) ? before.state.log : log,
      values: host.replica?.store.slicer.isPaused ? before?.state.values ?? "" : this.#keys.flatMap((key) => {
        const value = host.replica?.store.get(new TextEncoder().encode(key));
        return value === undefined ? [] : `${key}=${previewText(value)}`;
      }).join(" "),
    };
    this.#nodes.set(host, { view, state });
    return state;
  }
}

/**
 * Returns the cells for the last entries of a node's log. `view` is undefined while the node is down.
 * @param durable the checker's copy of the disk, which also has the entries that were compacted or unloaded
 */
function describeLog(view: RaftView | undefined, durable: readonly Entry[]): LogCell[] {
  const lastIndex = view?.lastLogIndex ?? durable.length;
  const log: LogCell[] = [];
  for (let index = Math.max(1, lastIndex - MAX_LOG_CELLS + 1); index <= lastIndex; index++) {
    const stored = durable[index - 1];
    const term = view?.log.termAt(index) ?? stored?.term ?? 0;
    const entry = stored?.term === term
      ? stored
      : splitBatches(view?.log.slice(index - 1, index) ?? []).find((entry) => entry.index === index);
    log.push(entry ? describeEntry(entry) : { index, term, label: "unknown" });
  }
  return log;
}

function formatHost(id: number): string {
  return id === 0 ? "the client" : `node ${id}`;
}

function findFaultyLinks({ nodes, network }: World): Frame["links"] {
  const links: Record<string, "cut" | "slow"> = {};
  for (const from of [0, ...nodes]) {
    for (const to of [0, ...nodes]) {
      if (network.isCut(from, to)) links[`${from}-${to}`] = "cut";
      else if (network.isSlow(from, to)) links[`${from}-${to}`] = "slow";
    }
  }
  return links;
}

function hasSameItems<T>(a: readonly T[], b: readonly T[]): boolean {
  return a.length === b.length && a.every((item, i) => item === b[i]);
}
