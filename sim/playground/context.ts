/**
 * The simulator's scenario steps, extended with the user's commands and with narration.
 *
 * @module
 */
import { type Mutant, ScenarioContext, type Settings, type SimClient, type World } from "../mod.ts";
import type { Recorder } from "./recorder.ts";
import type { Caption, LessonInfo, Message } from "./recording.ts";
import type { Review } from "./reviews.ts";

/** The one-way latency of every link, long enough for messages to be seen next to the timers. */
export const DELAY_MS = 30;
const SLOW_LINK_MS = 3 * DELAY_MS;
/**
 * The duration of an fsync on a slow disk. It lasts several round trips, but is short enough that a write
 * commits before the client retries it.
 */
export const SLOW_SYNC_MS = 200;

export interface Lesson extends LessonInfo {
  readonly nodes: number;
  /** The names of the rules and methods that a lesson of the tour is about. See `source.ts`. */
  readonly code?: readonly string[];
  readonly settings?: Partial<Settings>;
  /** For a lesson whose last caption ends in "Your turn". */
  readonly review?: Review;
  /**
   * The lesson's script. Playback starts at its first caption, where the lesson's bug is switched on if
   * `hasBug` is set.
   */
  readonly run: (c: LessonContext, hasBug: boolean) => void;
}

/** Gives one node short election timeouts and the others long ones, so that lessons do not depend on luck. */
export function favour({ hosts }: World, node: number): void {
  for (const host of hosts) host.fixedRandom = host.id === node ? 0.1 : 1 - host.id / 50;
}

export class LessonContext extends ScenarioContext {
  readonly captions: Caption[] = [];
  readonly #world: World;
  readonly #recorder: Recorder;
  readonly #client: SimClient;
  readonly #bugs: readonly Mutant[];
  readonly #initialBug: string | undefined;

  constructor(world: World, recorder: Recorder, bugs: readonly Mutant[], initialBug: string | undefined) {
    super(world, 0, (detail) => recorder.addViolation("expectation", detail));
    this.#world = world;
    this.#recorder = recorder;
    this.#client = world.addClient();
    this.#bugs = bugs;
    this.#initialBug = initialBug;
  }

  /**
   * Advances time until `claim` holds, and adds the caption `text` at that time. The lesson fails if the
   * claim does not come true.
   */
  explain(text: string, claim: () => boolean): void {
    this.until(text, claim, 3_000);
    if (this.captions.length === 0 && this.#initialBug !== undefined) this.perform(`bug ${this.#initialBug}`);
    this.advance(1); // include simultaneous events
    this.expect(text, claim());
    this.captions.push({ atMs: this.#world.queue.nowMs, text });
    this.advance(1); // exclude the script's next step
  }

  /**
   * Sets up the usual start of a lesson: node 1 leads, all nodes have applied x=old, and `successor` will be
   * the first to time out.
   */
  prepare(successor: number): void {
    this.until("node 1 leads", () => this.leader === 1);
    favour(this.#world, successor);
    this.put("x", "old", { at: 1 });
    this.settle();
  }

  /** Forces election timeouts on a node until it wins. Its first entries are then still in flight. */
  campaign(node: number): void {
    const others = this.drop(({ type }, from) => type === "PreVoteRequest" && from !== node);
    const hasWon = () => this.role(node) === "leader";
    for (let attempt = 0; attempt < 10 && !hasWon(); attempt++) {
      this.perform(`timeout ${node}`);
      this.#world.advanceUntil(hasWon, 5 * DELAY_MS);
    }
    others.stop();
  }

  commitIndex(node: number): number {
    return this.view(node)?.commitIndex ?? 0;
  }

  /** A message in flight, by the name that the page shows. */
  findMessage(name: string): Message | undefined {
    return this.#recorder.inFlight.find((message) => message.name === name);
  }

  /** The value of x in a node's state machine. */
  x(node: number): string {
    return new TextDecoder().decode(this.#world.host(node).replica?.store.get(new TextEncoder().encode("x")));
  }

  /** Ends the script's influence on messages and timers. */
  override clear(): void {
    super.clear();
    for (const host of this.#world.hosts) host.fixedRandom = undefined;
  }

  /** Runs a command such as "crash 2", "cut 1 3" or "put 1 x red", without advancing time. */
  perform(command: string): void {
    const [verb, ...words] = command.split(" ");
    const [name, key = "", ...value] = words;
    const host = (position = 0) => this.#world.host(Number(words[position]));
    if ((verb === "put" || verb === "get") && key === "") throw new RangeError(`"${command}" has no key`);
    switch (verb) {
      case "put":
        this.#client.prefer(host().id);
        return this.#client.put(key, undefined, value.join(" "));
      case "get":
        this.#client.prefer(host().id);
        return this.#client.get(key);
      case "crash":
        return this.crash(host().id);
      case "wipe":
        return this.#wipeAndRestart(host().id);
      case "restart":
        host().allowStart();
        return this.restart(host().id);
      case "pause":
        return host().pause(Infinity);
      case "resume":
        this.#recorder.addEvent("fault", `node ${name} resumes`);
        return host().resume();
      case "slow-disk":
        return this.#setSyncMs(host().id, SLOW_SYNC_MS);
      case "restore-disk":
        return this.#setSyncMs(host().id, this.#world.settings.syncMs);
      case "drop":
        if (!/^\d+$/.test(name ?? "")) throw new RangeError(`"${command}" has no message number`);
        return this.#recorder.drop(Number(name));
      case "timeout":
        this.#recorder.addEvent("fault", `the election timer of node ${name} is forced to expire`);
        return host().requestRole("candidate");
      case "lead":
        return host().requestRole("leader");
      case "cut":
      case "slow":
      case "restore":
        return this.#changeLink(verb, host(0).id, host(1).id);
      case "partition":
        return this.#separate(words.map((_, position) => host(position).id));
      case "heal":
        return this.heal();
      case "add":
        return this.#addMember();
      case "bug":
        this.#recorder.bug = this.#bugs.find((bug) => bug.name === name);
        return this.#recorder.addEvent(
          "fault",
          this.#recorder.bug ? `the bug ${name} is switched on` : "the bug is switched off",
        );
      default:
        throw new RangeError(`unknown command "${command}"`);
    }
  }

  /**
   * Wipes a node's disk and restarts the node, unless it is the last initial member with a log. Once all
   * initial members are empty, they would bootstrap a new cluster, to which the invariants do not extend.
   */
  #wipeAndRestart(node: number): void {
    const { settings, checker } = this.#world;
    const withLog = this.nodes.filter((id) => id <= settings.nodes && checker.diskOf(id).durable.length > 0);
    if (withLog.length === 1 && withLog[0] === node) {
      return this.#recorder.addEvent(
        "fault",
        `node ${node} is not wiped: Raft cannot survive the loss of every log`,
      );
    }
    this.wipe(node);
    this.perform(`restart ${node}`);
  }

  #setSyncMs(node: number, syncMs: number): void {
    this.#world.host(node).diskFaults.syncMs = syncMs;
    this.#recorder.addEvent("fault", `the disk of node ${node} now takes ${syncMs} ms per fsync`);
  }

  #changeLink(change: "cut" | "slow" | "restore", a: number, b: number): void {
    const { network } = this.#world;
    for (const [from, to] of [[a, b], [b, a]] as const) {
      if (change === "cut") network.cut(from, to);
      else network.restore(from, to);
      network.slow(from, to, change === "slow" ? SLOW_LINK_MS : 0);
    }
    this.#recorder.addEvent(
      "fault",
      `the link between nodes ${a} and ${b} is ${change === "restore" ? "restored" : change}`,
    );
  }

  #separate(group: readonly number[]): void {
    this.#world.network.partition(this.nodes, [group, this.nodes.filter((node) => !group.includes(node))]);
    const noun = group.length === 1 ? "node" : "nodes";
    this.#recorder.addEvent("fault", `a partition separates ${noun} ${group.join(", ")} from the others`);
  }

  #addMember(): void {
    const { hosts, membership } = this.#world;
    const node = hosts.find(({ status }) => status === "nonMember")?.id;
    const isStarted = node !== undefined && membership.apply({ kind: "addMember", node });
    this.#recorder.addEvent(
      "fault",
      isStarted
        ? `the operator registers node ${node}`
        : "no member can be added now: the cluster is full, starting or already changing",
    );
  }
}
