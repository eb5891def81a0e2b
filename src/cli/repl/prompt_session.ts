/**
 * State shared by REPL commands: the client, the current leader and the membership.
 *
 * @module
 */
import {
  ClientClosedError,
  formatServerAddress,
  type Member,
  type RpcClient,
  type ServerAddress,
} from "../../client/mod.ts";
import { type Arguments, parseArguments } from "../arguments.ts";
import { type ClientSetup, MEMBERS_TIMEOUT_MS, setUpClient } from "../commands/client/client_targets.ts";
import { CLIENT_COMMANDS, REQUEST_OPTIONS } from "../commands/client/client_commands.ts";
import { parseRequest, type Request } from "../commands/client/client_request.ts";
import { collectOptions } from "../command.ts";
import { CommandError, UsageError } from "../errors.ts";
import type { CliIo } from "../terminal/io.ts";
import { LeaderWatch } from "./leader_watch.ts";
import { nodeList } from "../../observability/diagnostics/explain/phrases.ts";
import { createWaitNotice } from "../wait_notice.ts";

/** Time for an interrupted request to report its outcome, which it normally does immediately. */
const INTERRUPTION_MS = 100;
/** A command with any of these options gets a dedicated client. */
const CONNECTION_OPTIONS = ["ca", "config", "node", "server", "timeout", "guid"];
/** Options that select a cluster. */
const CLUSTER_OPTIONS = ["config", "server"];

const OPTIONS = collectOptions({ options: REQUEST_OPTIONS, commands: CLIENT_COMMANDS });

interface Running {
  readonly client: RpcClient;
  readonly interruption: PromiseWithResolvers<never>;
  readonly onWaiting: (reason: string) => void;
  timer?: ReturnType<typeof setTimeout>;
}

export class PromptSession implements Disposable {
  readonly #args: Arguments;
  readonly #node: number | undefined;
  #setup: ClientSetup;
  #members: readonly Member[] = [];
  /** The addresses that the shared client was created with. */
  #addresses: ReadonlySet<string> = new Set();
  #running: Running | undefined;
  #watch: LeaderWatch | undefined;
  /** Background requests wait silently. */
  readonly #onWaiting = (reason: string): void => this.#running?.onWaiting(reason);

  /** `node` is contacted first. */
  constructor(args: Arguments, node: number | undefined) {
    this.#args = args;
    this.#node = node;
    this.#setup = this.#open();
  }

  /** Calls `notify` on each leader change and, with `reportInitial`, for the current leader. */
  watch(notify: (message: string) => void, reportInitial: boolean): void {
    this.#watch = new LeaderWatch({
      client: () => this.client,
      onMembers: (members) => this.#members = members,
      notify,
      reportInitial,
    });
  }

  /** The shared client, also used for background requests such as completion. */
  get client(): RpcClient {
    return this.#setup.client;
  }

  /** Runs one command. Resolves to its exit code. */
  async run(words: readonly string[], io: CliIo): Promise<number> {
    const line = await parseArguments(words, OPTIONS);
    const request = await parseRequest(line);
    const isOtherCluster = CLUSTER_OPTIONS.some((name) => line.values.has(name));
    const args = this.#withDefaults(line, request, isOtherCluster);
    const isJson = args.flags.has("json");
    const { name, unavailableInRepl, unavailableInJsonRepl } = request.command;
    const watchReason = args.flags.has("watch") ? "--watch takes over the screen" : undefined;
    const reason = unavailableInRepl ?? watchReason ?? (isJson ? unavailableInJsonRepl : undefined);
    if (reason !== undefined) {
      throw new UsageError(`${name} is not available in the REPL: ${reason}; run it from a shell`);
    }
    const isDedicated = request.node !== undefined || request.command.timeoutMs !== undefined ||
      CONNECTION_OPTIONS.some((name) => line.values.has(name));
    const setup = isDedicated
      ? await this.#createDedicatedClient(request, args, isOtherCluster)
      : this.#current();
    const running: Running = {
      client: setup.client,
      interruption: Promise.withResolvers<never>(),
      onWaiting: createWaitNotice(io, args),
    };
    this.#running = running;
    try {
      const action = await request.command.loadAction();
      const result = action({ ...setup, io, isJson, args }, request.words);
      return await Promise.race([result, running.interruption.promise]);
    } catch (error) {
      // An interrupted write must report its outcome. For reads and watches, "interrupted" is enough.
      if (running.timer === undefined || !(error instanceof ClientClosedError)) throw error;
      throw interrupted();
    } finally {
      this.#running = undefined;
      clearTimeout(running.timer);
      if (isDedicated) setup.client.close();
    }
  }

  /** Returns false if no command is running. */
  interrupt(): boolean {
    const running = this.#running;
    if (running === undefined) return false;
    running.client.close();
    if (running.client === this.#setup.client) this.#setup = this.#open();
    running.timer = setTimeout(() => running.interruption.reject(interrupted()), INTERRUPTION_MS);
    return true;
  }

  /** Fetches the membership from the leader. */
  async members(timeoutMs: number): Promise<readonly Member[]> {
    const { members } = await this.client.members({ timeoutMs });
    return this.#members = members;
  }

  [Symbol.dispose](): void {
    this.#watch?.[Symbol.dispose]();
    this.client.close();
  }

  #open(): ClientSetup {
    const others = this.#members.map(clientAddress);
    const setup = setUpClient(this.#args, this.#node, {
      oneShot: false,
      others,
      onWaiting: this.#onWaiting,
      onRedirect: () => void this.#watch?.poll(),
    });
    this.#addresses = new Set(
      [...setup.targets.map(({ address }) => address), ...others].map(formatServerAddress),
    );
    return setup;
  }

  /** Recreates the shared client if any member has a new address. */
  #current(): ClientSetup {
    if (this.#members.every((member) => this.#addresses.has(formatServerAddress(clientAddress(member))))) {
      return this.#setup;
    }
    this.client.close();
    return this.#setup = this.#open();
  }

  /**
   * Uses the REPL's own options as defaults, except for the cluster and node options if the command selects
   * another cluster.
   */
  #withDefaults(line: Arguments, request: Request, isOtherCluster: boolean): Arguments {
    const node = request.node ?? (isOtherCluster ? undefined : this.#node);
    const defaults = [...this.#args.values].filter(([name]) =>
      name !== "node" && !(isOtherCluster && CLUSTER_OPTIONS.includes(name))
    );
    return {
      positionals: line.positionals,
      flags: new Set([...this.#args.flags, ...line.flags]),
      values: new Map([
        ...defaults,
        ...(node === undefined ? [] : [["node", `${node}`] as const]),
        ...line.values,
      ]),
    };
  }

  async #createDedicatedClient(
    request: Request,
    args: Arguments,
    isOtherCluster: boolean,
  ): Promise<ClientSetup> {
    const options = { timeoutMs: request.command.timeoutMs, oneShot: true, onWaiting: this.#onWaiting };
    if (isOtherCluster) return setUpClient(args, request.node, options);
    const node = request.node ?? this.#node;
    if (node === undefined) {
      return setUpClient(args, node, { ...options, others: this.#members.map(clientAddress) });
    }
    // The live membership is more current than the configuration file.
    const nodeAddress = await this.#lookUpAddress(node);
    if (nodeAddress !== undefined) return setUpClient(args, node, { ...options, nodeAddress });
    if (!args.values.has("server")) return setUpClient(args, node, options);
    const known = this.#members.map(({ id }) => id);
    throw new UsageError(`unknown node ${node}; the members are ${nodeList(known)}`);
  }

  async #lookUpAddress(node: number): Promise<string | undefined> {
    const isNode = ({ id }: Member) => id === node;
    const known = this.#members.find(isNode) ??
      (await this.members(MEMBERS_TIMEOUT_MS).catch(() => [])).find(isNode);
    return known && formatServerAddress(clientAddress(known));
  }
}

function interrupted(): CommandError {
  return new CommandError("interrupted", "interrupted");
}

function clientAddress({ host, clientPort }: Member): ServerAddress {
  return { host, port: clientPort };
}
