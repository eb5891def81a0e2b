/**
 * Starts a node with all gateways that its configuration asks for. The node itself serves packraft. The gateway for
 * HTTP uses the node as any client does.
 *
 * @module
 */
import type { AccessPolicy } from "../auth/mod.ts";
import { nameOf } from "../client/mod.ts";
import { type ClusterConfig, ConfigError } from "../config/mod.ts";
import type { ClusterAdviser } from "../diagnostics/mod.ts";
import { type Door, type NodeBehindDoor, type OpenDoor, openDoor } from "../http/mod.ts";
import {
  type BareNode,
  directoryErrorOf,
  harmlessLog,
  type Log,
  type NodeEnd,
  type NodeOptions,
  requireOptions,
  type RunningNode,
} from "../node/mod.ts";
import { textOfFamilies } from "../observability/metrics/mod.ts";
import { followedAccess, lineLog, requireDenoVersion, untestedDenoWarning } from "../platform/deno/mod.ts";
import { type JoiningClient, type JoinOptions, membersToJoin } from "./join.ts";
import { startNode as startBareNode } from "./start.ts";

/** The node of each machine that is in use. */
const users = new WeakMap<object, number>();

type MemberAddress = RunningNode["address"];

/** Gets ready to open the HTTP port. It is called only for a node that has one. */
type PrepareDoor = () => Promise<OpenDoor>;

/** The options of a node and of its gateways. */
export interface ServingOptions extends NodeOptions {
  /** Returns the advice that the page of the node shows, in the words of the program that runs it. */
  readonly adviseOnCluster?: ClusterAdviser;
  /**
   * The running cluster to join. Startup waits until the node has been added as a member. Pass it on every start: a
   * node that has data does not wait for an unreachable cluster.
   */
  readonly join?: JoinOptions | JoiningClient | undefined;
}

/**
 * Starts a node on this machine: recovers its log, then listens.
 *
 * @throws {DraftyError} with a code and a one-line message, for a wrong configuration, data directory or identity, for
 * corruption, for a port that is in use, for an outdated Deno, and for a cluster that refuses the client of `join`
 */
export function startNode(options: ServingOptions): Promise<RunningNode> {
  return startNodeWith(() => Promise.resolve(openDoor), {
    ...options,
    config: withAnchoredFiles(options?.config),
    dataDirectory: anchored(options?.dataDirectory),
  });
}

/** These files are read again when they change. After a change of directory, a token could not be taken back. */
function withAnchoredFiles(config: ClusterConfig): ClusterConfig {
  const { tokensFile, tls } = config ?? {};
  if (tokensFile === undefined && tls === undefined) return config;
  return {
    ...config,
    tokensFile: tokensFile && anchored(tokensFile),
    tls: tls &&
      {
        ...tls,
        ca: anchored(tls.ca),
        cert: tls.cert && anchored(tls.cert),
        key: tls.key && anchored(tls.key),
      },
  };
}

/** The program may change its directory later. With a relative path, the next file of the log would go there. */
function anchored(path: string): string {
  if (typeof path !== "string" || path === "" || path.startsWith("/")) return path;
  try {
    return `${Deno.cwd()}/${path}`;
  } catch {
    return path; // the current directory is gone, and the start will say so
  }
}

/** The same, with another way to open the HTTP port. */
export async function startNodeWith(prepare: PrepareDoor, options: ServingOptions): Promise<RunningNode> {
  requireDenoVersion();
  requireOptions("startNode", options);
  try {
    const log = harmlessLog(options.log ?? lineLog());
    const warning = untestedDenoWarning();
    if (warning !== undefined) log(warning, { level: "warn" });
    return await withOwnMachine(options, () => startWithAccess(prepare, options, log));
  } catch (error) {
    throw directoryErrorOf(error, options.dataDirectory);
  }
}

async function startWithAccess(
  prepare: PrepareDoor,
  options: ServingOptions,
  log: Log,
): Promise<RunningNode> {
  const tell: Log = (sentence, details) => log(`node ${options.node} ${sentence}`, details);
  const members = options.join && await membersToJoin(options.join, options, tell);
  const { access, stop } = await followedAccess(options.config, tell);
  try {
    const node = await startWithDoors(
      prepare,
      { ...options, ...(members && { members }), log, access },
      tell,
    );
    void node.ended.then(stop);
    return node;
  } catch (error) {
    stop();
    throw error;
  }
}

/** The options of a node that knows who may do what. */
type OptionsWithAccess = ServingOptions & { readonly access: AccessPolicy };

async function startWithDoors(
  prepare: PrepareDoor,
  options: OptionsWithAccess,
  tell: Log,
): Promise<RunningNode> {
  // Before the node begins: whoever sees it answer takes its HTTP port for open too.
  const prepared = httpPortOf(options) === undefined ? undefined : await prepare();
  const node = await startBareNode(options);
  const httpPort = httpPortOf(options, node.address);
  if (httpPort === undefined) return node;
  try {
    const { host, clientPort } = node.address;
    const hasDatabases = options.machine === undefined;
    const plan = { config: options.config, node: options.node, host, clientPort, httpPort, hasDatabases };
    const behind = behindDoor(node, options, tell);
    const open = prepared ?? await prepare();
    const door = await open(plan, behind, options.adviseOnCluster);
    const url = `${behind.certificate === undefined ? "http" : "https"}://${
      nameOf({ host, port: httpPort })
    }`;
    const whom = options.access.isOpen
      ? options.config.isInsecure ? "everybody" : "this machine only, as there are no tokens"
      : "those who have a token";
    tell(
      `${hasDatabases ? `is a database for Deno.openKv("${url}")` : `answers at ${url}`}, for ${whom}`,
    );
    return new ServingNode(node, door);
  } catch (error) {
    await node.stop();
    throw error;
  }
}

/** The program's options come first, then the file, then what the cluster knows of the node. */
function httpPortOf({ address, config, node }: NodeOptions, known?: MemberAddress): number | undefined {
  const portIn = (member?: MemberAddress) => member?.endpoints?.find(({ name }) => name === "http")?.port;
  return portIn(address) ?? config.nodes.find(({ id }) => id === node)?.httpPort ?? portIn(known);
}

function behindDoor(node: BareNode, { access }: OptionsWithAccess, tell: Log): NodeBehindDoor {
  const { figures } = node;
  return {
    access,
    tell,
    certificate: node.certificate,
    connect: () => Promise.resolve(node.connect()),
    ping: () => Promise.resolve(),
    figures: () =>
      Promise.resolve({
        text: textOfFamilies(figures.families()),
        doors: figures.doors(),
        memory: figures.memory(),
      }),
    recent: () => Promise.resolve({ intervals: figures.recent.intervals, gaps: figures.recent.gaps }),
  };
}

class ServingNode implements RunningNode {
  readonly #node: BareNode;
  readonly #door: Door;
  readonly ended: Promise<NodeEnd>;

  constructor(node: BareNode, door: Door) {
    this.#node = node;
    this.#door = door;
    this.ended = node.ended.then(async (end) => {
      await door.close();
      return end;
    });
  }

  get address() {
    return this.#node.address;
  }

  logMessages(isWanted: boolean) {
    this.#node.logMessages(isWanted);
  }

  get isWatched() {
    return this.#node.isWatched;
  }

  connect() {
    return this.#node.connect();
  }

  /** The gateway closes first, because its open requests need the node. */
  async stop(): Promise<void> {
    await this.#door.close();
    await this.#node.stop();
    await this.ended;
  }
}

/**
 * Keeps two nodes of one program from sharing a state machine. Each would apply every command to it, and since they
 * would have one state, they might never find it different.
 *
 * Starts a node, and holds its machine until it has ended.
 */
async function withOwnMachine(
  { machine, node }: NodeOptions,
  start: () => Promise<RunningNode>,
): Promise<RunningNode> {
  if (machine === undefined) return await start();
  const user = users.get(machine);
  if (user !== undefined) {
    const problem = `machine is the object that node ${user} uses already; give each node a new one`;
    throw new ConfigError("startNode", problem, { field: "machine" });
  }
  users.set(machine, node);
  try {
    const running = await start();
    void running.ended.then(() => users.delete(machine));
    return running;
  } catch (error) {
    users.delete(machine);
    throw error;
  }
}
