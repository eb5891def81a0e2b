/**
 * Finds out who the members are, for a node that joins a running cluster. The node needs this before it starts, and
 * must be a member itself.
 *
 * @module
 */
import type { Configuration } from "../../packraft/mod.ts";
import {
  ClientError,
  type ClusterMembers,
  DraftyClient,
  type DraftyClientOptions,
  nameOf,
  OtherClusterError,
  type ServerAddress,
  UnauthenticatedError,
} from "../client/mod.ts";
import { type Log, TroubleLog } from "../node/mod.ts";
import type { Credentials } from "./credentials.ts";

const ATTEMPT_MS = 2_000;
const PAUSE_MS = 500;
/** How often a waiting node repeats its message. */
const REMINDER_MS = 30_000;

/** The node that wants to join, and the node that it asks. */
export interface Joining {
  readonly node: number;
  readonly cluster: NonNullable<DraftyClientOptions["cluster"]>;
  readonly server: ServerAddress;
  /** Who asks it. */
  readonly credentials: Credentials;
  /** Whether the data directory has content. The node then knows its members, and they may need it. */
  readonly hasPast: boolean;
  readonly log: Log;
}

/**
 * Asks until the cluster says that `node` is a member, however long that takes: the other node may be down or without a
 * leader, or its name may be unknown for now. The node logs what it waits for, and repeats that now and then.
 *
 * In two cases the node does not wait for a leader, because the others may need it to elect one. A node with data
 * starts with what it knows (undefined). And a node of a new cluster starts if the node that is asked already has it as
 * a voter.
 *
 * @throws OtherClusterError if the other node belongs to another cluster
 * @throws UnauthenticatedError if it does not know the token
 */
export async function membersToJoin(joining: Joining): Promise<Configuration | undefined> {
  const { node, cluster, server, credentials, hasPast, log } = joining;
  using client = new DraftyClient({ ...credentials, servers: [server], timeoutMs: ATTEMPT_MS, cluster });
  const trouble = new TroubleLog((line) => log(`node ${node} ${line}`), () => performance.now(), REMINDER_MS);
  for (;;) {
    const members = await membersOrProblem(client);
    if (typeof members !== "string") {
      if (hasMember(members, node)) return members;
      const ids = members.members.map(({ id }) => id).join(", ");
      trouble.say(
        "not a member",
        `is not a member yet (the members are ${ids}); it waits until it is registered: ` +
          `drafty client --server ${nameOf(server)} register ${node} HOST:PEER:CLIENT`,
      );
    } else if (hasPast) {
      log(`node ${node} goes on with what its data directory says: ${members}`);
      return undefined;
    } else {
      const configuration = await configurationAt(client);
      if (configuration !== undefined && hasMember(configuration, node, "voter")) return configuration;
      trouble.say(
        "no answer",
        `waits to join: ${members}. A new cluster is begun without --join`,
      );
    }
    await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
  }
}

function hasMember({ members }: Pick<Configuration, "members">, node: number, wanted?: "voter"): boolean {
  return members.some(({ id, role }) => id === node && (wanted === undefined || role === wanted));
}

/** Whether the error may pass soon. Another cluster, or a wrong token, needs a person to fix it. */
function isPassing(error: unknown): error is ClientError {
  return error instanceof ClientError && !(error instanceof OtherClusterError) &&
    !(error instanceof UnauthenticatedError);
}

/** The members as the leader knows them, or the reason why nobody answers. */
async function membersOrProblem(client: DraftyClient): Promise<ClusterMembers | string> {
  try {
    return await client.members();
  } catch (error) {
    if (isPassing(error)) return error.message;
    throw error;
  }
}

/** The members as the other node itself knows them, if it answers. */
async function configurationAt(client: DraftyClient): Promise<Configuration | undefined> {
  try {
    return (await client.explain()).configuration;
  } catch (error) {
    if (isPassing(error)) return undefined;
    throw error;
  }
}
