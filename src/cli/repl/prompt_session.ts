/**
 * Keeps what the commands at a prompt share: a client with its connections, the leader, and the members.
 *
 * @module
 */
import {
  ClientClosedError,
  type Member,
  nameOf,
  type RpcClient,
  type ServerAddress,
} from "../../client/mod.ts";
import { type Arguments, parseArguments } from "../arguments.ts";
import { type Asking, askingOf, MEMBERS_LIMIT_MS } from "../commands/client/client_targets.ts";
import { CLIENT_COMMANDS, REQUEST_OPTIONS } from "../commands/client/client_commands.ts";
import { type Request, requestOf } from "../commands/client/client_request.ts";
import { optionsOf } from "../command.ts";
import { CommandError, UsageError } from "../errors.ts";
import type { CliIo } from "../terminal/io.ts";
import { LeaderWatch } from "./leader_watch.ts";
import { nodeList } from "../../diagnostics/explain/phrases.ts";

/** How long to wait for an interrupted command. A request reports its outcome at once; nothing else is worth a wait. */
const INTERRUPTION_MS = 100;
/** Options that say whom to ask, and how. A command with one of them gets a client of its own. */
const ASKING_OPTIONS = ["config", "node", "server", "timeout", "guid"];
/** Options that name a cluster. */
const CLUSTER_OPTIONS = ["config", "server"];

const OPTIONS = optionsOf({ options: REQUEST_OPTIONS, commands: CLIENT_COMMANDS });

/** The command that runs now. */
interface Running {
  readonly client: RpcClient;
  readonly interruption: PromiseWithResolvers<never>;
  timer?: ReturnType<typeof setTimeout>;
}

export class PromptSession implements Disposable {
  readonly #given: Arguments;
  readonly #node: number | undefined;
  #asking: Asking;
  #members: readonly Member[] = [];
  /** The addresses that the client knows. */
  #addresses: ReadonlySet<string> = new Set();
  #running: Running | undefined;
  #watch: LeaderWatch | undefined;

  /** `node` is the node to ask first. */
  constructor(given: Arguments, node: number | undefined) {
    this.#given = given;
    this.#node = node;
    this.#asking = this.#open();
  }

  /** Calls `tell` from now on when another node leads. With `isGreeted` it also names the present leader at once. */
  watch(tell: (news: string) => void, isGreeted: boolean): void {
    this.#watch = new LeaderWatch({
      client: () => this.client,
      learn: (members) => this.#members = members,
      tell,
      isGreeted,
    });
  }

  /** The client for requests in the background, such as keys for completion. */
  get client(): RpcClient {
    return this.#asking.client;
  }

  /** Runs one command. Resolves to its exit code. */
  async run(words: readonly string[], io: CliIo): Promise<number> {
    const line = await parseArguments(words, OPTIONS);
    const request = await requestOf(line);
    const isElsewhere = CLUSTER_OPTIONS.some((name) => line.values.has(name));
    const given = this.#withDefaults(line, request, isElsewhere);
    const isJson = given.flags.has("json");
    const { name, notAtPrompt, notAtJsonPrompt } = request.command;
    const isEndless = given.flags.has("watch") ? "--watch takes over the screen" : undefined;
    const obstacle = notAtPrompt ?? isEndless ?? (isJson ? notAtJsonPrompt : undefined);
    if (obstacle !== undefined) {
      throw new UsageError(`${name} is not available in the REPL: ${obstacle}; run it from a shell`);
    }
    const isOwn = request.node !== undefined || request.command.timeoutMs !== undefined ||
      ASKING_OPTIONS.some((name) => line.values.has(name));
    const asking = isOwn ? await this.#askingFor(request, given, isElsewhere) : this.#current();
    const running: Running = { client: asking.client, interruption: Promise.withResolvers<never>() };
    this.#running = running;
    try {
      const act = await request.command.loadAction();
      const acting = act({ ...asking, io, isJson, given }, request.words);
      return await Promise.race([acting, running.interruption.promise]);
    } catch (error) {
      // A write has to report its outcome. After a read or a watch, people know that they have ended it.
      if (running.timer === undefined || !(error instanceof ClientClosedError)) throw error;
      throw interrupted();
    } finally {
      this.#running = undefined;
      clearTimeout(running.timer);
      if (isOwn) asking.client.close();
    }
  }

  /** Interrupts the present command. Returns whether there was one. */
  interrupt(): boolean {
    const running = this.#running;
    if (running === undefined) return false;
    running.client.close();
    if (running.client === this.#asking.client) this.#asking = this.#open();
    running.timer = setTimeout(() => running.interruption.reject(interrupted()), INTERRUPTION_MS);
    return true;
  }

  /** The members, as the leader knows them now. */
  async members(timeoutMs: number): Promise<readonly Member[]> {
    const { members } = await this.client.members({ timeoutMs });
    return this.#members = members;
  }

  [Symbol.dispose](): void {
    this.#watch?.[Symbol.dispose]();
    this.client.close();
  }

  #open(): Asking {
    const others = this.#members.map(addressOf);
    const asking = askingOf(this.#given, this.#node, {
      oneShot: false,
      others,
      onRedirect: () => void this.#watch?.look(),
    });
    this.#addresses = new Set([...asking.targets.map(({ address }) => address), ...others].map(nameOf));
    return asking;
  }

  /** The client that the commands share. It is replaced when members have addresses that it does not know. */
  #current(): Asking {
    if (this.#members.every((member) => this.#addresses.has(nameOf(addressOf(member))))) return this.#asking;
    this.client.close();
    return this.#asking = this.#open();
  }

  /**
   * Adds the options that the prompt was started with, unless the command has its own. If the command names another
   * cluster, the options for the cluster and the node are left out.
   */
  #withDefaults(line: Arguments, request: Request, isElsewhere: boolean): Arguments {
    const node = request.node ?? (isElsewhere ? undefined : this.#node);
    const defaults = [...this.#given.values].filter(([name]) =>
      name !== "node" && !(isElsewhere && CLUSTER_OPTIONS.includes(name))
    );
    return {
      positionals: line.positionals,
      flags: new Set([...this.#given.flags, ...line.flags]),
      values: new Map([
        ...defaults,
        ...(node === undefined ? [] : [["node", `${node}`] as const]),
        ...line.values,
      ]),
    };
  }

  /** Makes a client for one command that says whom to ask, or how. */
  async #askingFor(request: Request, given: Arguments, isElsewhere: boolean): Promise<Asking> {
    const how = { timeoutMs: request.command.timeoutMs, oneShot: true };
    if (isElsewhere) return askingOf(given, request.node, how);
    const node = request.node ?? this.#node;
    if (node === undefined) return askingOf(given, node, { ...how, others: this.#members.map(addressOf) });
    // The cluster knows its members and their addresses better than the configuration file.
    const nodeAddress = await this.#addressOf(node);
    if (nodeAddress !== undefined) return askingOf(given, node, { ...how, nodeAddress });
    if (!given.values.has("server")) return askingOf(given, node, how);
    const known = this.#members.map(({ id }) => id);
    throw new UsageError(`node ${node} is not known; the members are ${nodeList(known)}`);
  }

  async #addressOf(node: number): Promise<string | undefined> {
    const isNode = ({ id }: Member) => id === node;
    const known = this.#members.find(isNode) ??
      (await this.members(MEMBERS_LIMIT_MS).catch(() => [])).find(isNode);
    return known && nameOf(addressOf(known));
  }
}

function interrupted(): CommandError {
  return new CommandError("interrupted", "interrupted");
}

function addressOf({ host, clientPort }: Member): ServerAddress {
  return { host, port: clientPort };
}
