/**
 * Asks every node of a cluster what it knows: the nodes that are known from the start, and the members that they name.
 * A configuration file may be older than the present members.
 *
 * @module
 */
import type { ClientResponseOf, Configuration, Member } from "../../../packraft/mod.ts";
import {
  ClientError,
  type ClientPlatform,
  nameOf,
  RpcClient,
  type ServerAddress,
  UnauthenticatedError,
} from "../../client/mod.ts";
import { findRejection, type Silence, silenceAt } from "./unreachable_reason.ts";

/** A node to ask. Its id is unknown if only an address was given. */
export interface Target {
  readonly node: number | undefined;
  readonly address: ServerAddress;
}

/** What a node reports about itself and the others. */
export type NodeReport = ClientResponseOf<"ExplainResponse">;

/** A node that does not answer, with the last address that was tried and the result. */
export interface MissingNode extends Target {
  readonly silence: Silence;
}

/** The result of asking all nodes. */
export interface ClusterReports {
  /** The reports of the nodes that answered, in the order of their ids. */
  readonly reports: readonly NodeReport[];
  /** Their reports from a moment before; empty if they were asked only once. */
  readonly earlier: readonly NodeReport[];
  /** The address at which each of them answered. */
  readonly answeredAt: ReadonlyMap<number, ServerAddress>;
  /** The nodes that did not answer. */
  readonly unreachable: readonly MissingNode[];
  /** The ids of the nodes that were known from the start. */
  readonly configured: readonly number[];
}

/** After this time, a healthy follower has the entries that its leader had before. */
const CATCH_UP_MS = 200;
/** How long to wait for a node. A silent one is not worth the whole timeout of a request. */
export const MAX_WAIT_MS = 1_000;

/** How nodes are asked. */
export interface Asking {
  /** How long each node has to answer. */
  readonly timeoutMs: number;
  /** How nodes are reached; by default as any client does. */
  readonly platform?: ClientPlatform;
  /** Who asks, for a cluster that wants to know. */
  readonly token?: string;
  /** Allows sending the token without TLS. */
  readonly insecure?: boolean;
}

/**
 * Asks all nodes at once, and then the members that they name.
 *
 * @throws {UnauthenticatedError} if no node knows the token
 */
export async function clusterReports(
  targets: readonly Target[],
  asking: Asking,
): Promise<ClusterReports> {
  const asked: Target[] = [];
  const answers: Answer[] = [];
  for (let next = targets; next.length > 0; next = unknownMembers(answers, asked)) {
    asked.push(...next);
    answers.push(...await askAll(next, asking));
  }
  const answered = answers.filter(({ report }) => report !== undefined).map(({ target }) => target);
  const first = reportsOf(answers);
  const areLagging = first.some(hasLaggards);
  if (areLagging) await new Promise((resolve) => setTimeout(resolve, CATCH_UP_MS));
  // The wait for silent nodes has made the other reports old, and an election may have happened since.
  const stale = answered.length > 0 && answered.length < answers.length;
  const isAskedAgain = areLagging || stale;
  const latest = isAskedAgain ? await askAll(answered, asking) : answers;
  const reports = reportsOf(latest);
  const refusal = answers.find(({ error }) => error instanceof UnauthenticatedError)?.error;
  if (reports.length === 0 && refusal !== undefined) throw refusal;
  return {
    reports,
    earlier: isAskedAgain ? first : [],
    answeredAt: new Map(
      latest.flatMap(({ target, report }) => report ? [[report.node, target.address]] : []),
    ),
    unreachable: unreachableOf([...answers, ...latest], reports),
    configured: targets.flatMap(({ node }) => node ?? []),
  };
}

/**
 * Whether a follower lacks entries. During writes this is normal, so a second report shows whether the follower gets
 * them.
 */
function hasLaggards({ followers, lastLogIndex }: NodeReport): boolean {
  return followers.some(({ matchIndex }) => matchIndex < lastLogIndex);
}

/** Requests the report of one node. The result has either the report or the error. */
export async function fetchReport(
  { address }: Target,
  asking: Asking,
): Promise<{ readonly report?: NodeReport; readonly error?: ClientError }> {
  using client = new RpcClient({ ...asking, servers: [address], oneShot: true });
  try {
    return { report: await client.explain() };
  } catch (error) {
    if (error instanceof ClientError) return { error };
    throw error;
  }
}

/** The newest configuration in these reports; undefined if there are no reports. */
export function newestConfiguration(reports: readonly NodeReport[]): Configuration | undefined {
  return reports.map(({ configuration }) => configuration)
    .toSorted((a, b) => b.term - a.term || b.index - a.index)[0];
}

interface Answer {
  readonly target: Target;
  readonly report: NodeReport | undefined;
  /** Why there is no report. */
  readonly silence?: Silence;
  readonly error?: ClientError;
}

function askAll(targets: readonly Target[], asking: Asking): Promise<Answer[]> {
  return Promise.all(targets.map(async (target) => {
    const { report, error } = await fetchReport(target, asking);
    if (error === undefined) return { target, report };
    const silence = findRejection(error) ?? await silenceAt(target.address, asking.platform);
    return { target, report, silence, error };
  }));
}

/** The members that have not answered, and were not yet asked at the address in the newest configuration. */
function unknownMembers(answers: readonly Answer[], asked: readonly Target[]): Target[] {
  const reports = reportsOf(answers);
  const names = new Set(asked.map(({ address }) => nameOf(address)));
  return (newestConfiguration(reports)?.members ?? [])
    .filter(({ id }) => !reports.some(({ node }) => node === id))
    .map(targetOf)
    .filter(({ address }) => !names.has(nameOf(address)));
}

/** The reports, with only one for a node that answered at two addresses. */
function reportsOf(answers: readonly Answer[]): NodeReport[] {
  const byNode = new Map(
    answers.flatMap(({ report }) => report === undefined ? [] : [[report.node, report]]),
  );
  return [...byNode.values()].sort((a, b) => a.node - b.node);
}

function unreachableOf(answers: readonly Answer[], reports: readonly NodeReport[]): MissingNode[] {
  const silences = new Map(answers.map(({ target, silence }) => [nameOf(target.address), silence]));
  const missing = (target: Target) => ({
    ...target,
    silence: silences.get(nameOf(target.address)) ?? "silent",
  });
  const asked = [...new Set(answers.map(({ target }) => target))];
  const members = newestConfiguration(reports)?.members.map(targetOf) ?? [];
  const answered = new Set(reports.map(({ node }) => node));
  // The addresses of the members come last and win, because they are newer than those of a file.
  const silent = [...asked, ...members].filter(({ node }) => node !== undefined && !answered.has(node));
  const byNode = new Map(silent.map((target) => [target.node, target]));
  const sorted = [...byNode.values()].sort((a, b) => (a.node ?? 0) - (b.node ?? 0));
  const nameless = asked.filter(({ node }) => node === undefined && reports.length === 0);
  return [...nameless, ...sorted].map(missing);
}

function targetOf({ id, host, clientPort }: Member): Target {
  return { node: id, address: { host, port: clientPort } };
}
