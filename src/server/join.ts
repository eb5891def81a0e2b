/**
 * Finds out who the members are, for a node that joins a running cluster. The node needs this before it starts, and
 * must be a member itself.
 *
 * @module
 */
import type { Configuration } from "../../packraft/mod.ts";
import {
  ClientError,
  ClusterMismatchError,
  FailedPreconditionError,
  nameOf,
  RpcClient,
  type ServerAddress,
  type TlsOptions,
  UnauthenticatedError,
} from "../client/mod.ts";
import { ConfigError } from "../config/mod.ts";
import {
  hasPast,
  type Log,
  type NodeOptions,
  requireOwnMembers,
  TroubleLog,
  uidOfDirectory,
} from "../node/mod.ts";
import { namedEvent } from "../observability/mod.ts";
import { DenoFileSystem } from "../platform/deno/mod.ts";

const ATTEMPT = { timeoutMs: 2_000 };
const PAUSE_MS = 500;
/** How often a waiting node repeats its message. */
const REMINDER_MS = 30_000;
/** To ask again does not help with these: a person has to fix something, or wants no more waiting. */
const LASTING_ERRORS: readonly ClientError["code"][] = ["clusterMismatch", "unauthenticated", "clientClosed"];

/** How a new node reaches the cluster that it joins. */
export interface JoinOptions {
  /** The client addresses of one or more members. */
  readonly servers: readonly ServerAddress[];
  /** Required if the cluster uses authentication. */
  readonly token?: string | undefined;
  /** Required if the cluster uses TLS. */
  readonly tls?: TlsOptions | undefined;
  /** Allows sending `token` without TLS. Use it only on a trusted network. */
  readonly insecure?: boolean | undefined;
  /** Cancels the wait: `startNode()` rejects with the signal's reason. */
  readonly signal?: AbortSignal | undefined;
}

/**
 * The RPCs that joining needs. The CLI and tests supply their own client.
 *
 * @internal
 */
export interface JoiningClient {
  /** One node's view of its cluster, available without a leader. The uid is empty until it is committed. */
  status(
    options: { readonly timeoutMs: number },
  ): Promise<
    { readonly clusterId: string; readonly clusterUid: string; readonly configuration: Configuration }
  >;
  /** The members as the leader knows them. */
  members(options: { readonly timeoutMs: number }): Promise<Configuration & { readonly leader: number }>;
}

/**
 * Asks until the cluster says that `node` is a member, however long that takes: the other node may be down or without a
 * leader, or its name may be unknown for now. The node logs what it waits for, and repeats that now and then.
 *
 * In two cases the node does not wait for a leader, because the others may need it to elect one. A node with data
 * starts with what it knows (undefined). And a node of a new cluster starts if the node that is asked already has it as
 * a voter.
 *
 * @throws {ClientError} for another cluster, for a token that is not known if the node has no data, and when the
 * client is closed
 * @throws {ConfigError} if the cluster demands TLS and the client has none, and the node has no data
 * @throws {IdentityError} if the node is no member, and has data of another cluster
 */
export async function membersToJoin(
  join: JoinOptions | JoiningClient,
  options: NodeOptions,
  log: Log,
): Promise<Configuration | undefined> {
  if ("members" in join) return await waitForMembership(join, options, log);
  const { signal, ...clientOptions } = join;
  signal?.throwIfAborted();
  using client = new RpcClient(clientOptions);
  const close = () => client.close();
  signal?.addEventListener("abort", close);
  try {
    return await waitForMembership(client, options, log);
  } catch (error) {
    throw signal?.aborted ? signal.reason : error;
  } finally {
    signal?.removeEventListener("abort", close);
  }
}

async function waitForMembership(
  client: JoiningClient,
  options: NodeOptions,
  tell: Log,
): Promise<Configuration | undefined> {
  const { node, dataDirectory } = options;
  const files = new DenoFileSystem();
  const knowsMembers = hasPast(files, dataDirectory);
  let ownUid: string | undefined;
  const trouble = new TroubleLog(tell, () => performance.now(), REMINDER_MS);
  const ask = <Answer>(question: () => Promise<Answer>) =>
    requireOwnCluster(client, options).then(question).catch((error) =>
      passingProblemOf(error, knowsMembers, options)
    );
  for (;;) {
    const members = await ask(() => client.members(ATTEMPT));
    if (typeof members !== "string") {
      if (hasMember(members, node)) return members;
      // The start checks this too. But nobody should be advised to register a node in the wrong cluster.
      ownUid ??= knowsMembers ? uidOfDirectory(files, dataDirectory) : "";
      requireOwnMembers({ ...options, members }, ownUid);
      trouble.say(
        "not a member",
        sentenceOfWaiting(members, options),
        namedEvent("awaiting_registration", "warn"),
      );
    } else if (knowsMembers) {
      tell(`goes on with what its data directory says: ${members}`);
      return undefined;
    } else {
      const report = await ask(() => client.status(ATTEMPT));
      if (typeof report !== "string" && hasMember(report.configuration, node, "voter")) {
        return report.configuration;
      }
      trouble.say(
        "no answer",
        `waits to join: ${members}. The nodes of a new cluster start without joining`,
        namedEvent("join_retry", "warn"),
      );
    }
    await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
  }
}

/** The client need not know which cluster is meant. With the members of another, the node would take a stranger's ports. */
async function requireOwnCluster(client: JoiningClient, { config }: NodeOptions): Promise<void> {
  const { clusterId, clusterUid } = await client.status(ATTEMPT);
  const refuse = (theirs: string, own: string) => {
    throw new ClusterMismatchError(
      `the node to join belongs to the cluster ${theirs}, and this one to ${own} (${config.source}); ` +
        "join a node of that cluster, or give the configuration of the other",
    );
  };
  if (clusterId !== config.clusterId) refuse(`"${clusterId}"`, `"${config.clusterId}"`);
  // Many clusters keep the default name.
  const { idPin = clusterUid } = config;
  if (clusterUid === idPin) return;
  if (clusterUid === "") {
    throw new FailedPreconditionError("the node to join does not know the uid of its cluster yet");
  }
  refuse(`with the uid ${clusterUid}`, `expected_uid ${idPin}`);
}

function hasMember({ members }: Pick<Configuration, "members">, node: number, wanted?: "voter"): boolean {
  return members.some(({ id, role }) => id === node && (wanted === undefined || role === wanted));
}

/** Why nobody answers, if that may pass soon or need not. Throws all other errors. */
function passingProblemOf(error: unknown, knowsMembers: boolean, { config }: NodeOptions): string {
  if (!knowsMembers && error instanceof ClientError && error.reason === "noTls") {
    const fix = config.tls === undefined
      ? `give ${config.source} the table [tls] of the others`
      : "give the client of join the option tls";
    throw new ConfigError("join", `the node to join demands TLS, and was asked without it; ${fix}`, {
      field: "tls",
    });
  }
  if (error instanceof ClientError && !LASTING_ERRORS.includes(error.code)) return error.message;
  // The option to join stays in a unit file, and its token is replaced some day. A node with data needs neither.
  if (knowsMembers && error instanceof UnauthenticatedError) return error.message;
  throw error;
}

function sentenceOfWaiting(
  { members, leader }: Configuration & { readonly leader: number },
  { node, advise }: NodeOptions,
): string {
  const ids = members.map(({ id }) => id).join(", ");
  const at = members.find(({ id }) => id === leader);
  const advice = at && advise?.({
    code: "notRegistered",
    node,
    registerAt: nameOf({ host: at.host, port: at.clientPort }),
  });
  return `is not a member yet (the members are ${ids}); it waits until it is registered${
    advice === undefined ? "" : `: ${advice}`
  }`;
}
