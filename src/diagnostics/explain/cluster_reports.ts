/**
 * Asks every node of a cluster what it knows: the nodes that are known from the start, and the members that they name.
 * A configuration file may be older than the present members.
 *
 * @module
 */
import type { ClientResponseOf, Configuration, Member } from "../../../packraft/mod.ts";
import { type ClientError, nameOf, type ServerAddress, UnauthenticatedError } from "../../client/mod.ts";
import { type Asking, type NodeResult, PolledNode, type PollOptions } from "./polled_node.ts";
import type { Silence } from "./unreachable_reason.ts";

/** A node to ask. Its id is unknown if only an address was given. */
export interface Target {
  readonly node: number | undefined;
  readonly address: ServerAddress;
}

/** What a node reports about itself and the others. */
export type NodeReport = ClientResponseOf<"StatusResponse">;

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
export const CATCH_UP_MS = 200;
/** How long to wait for a node. A silent one is not worth the whole timeout of a request. */
export const MAX_WAIT_MS = 1_000;

/** Collects the status reports of a cluster, discovering its members from the reports. */
export class ClusterPoller implements Disposable {
  readonly #targets: readonly Target[];
  readonly #options: PollOptions;
  /** By address. */
  readonly #nodes = new Map<string, PolledNode>();
  #previous: readonly PollResult[] = [];

  constructor(targets: readonly Target[], options: PollOptions) {
    this.#targets = targets;
    this.#options = options;
  }

  /** Polls the targets and all members. Wait for one poll to finish before starting the next. */
  async poll(): Promise<ClusterReports> {
    // Members from the previous poll keep the cluster visible when the targets go down.
    const remembered = unknownMembers(this.#previous, this.#previous.slice(0, this.#targets.length));
    const results = await this.#pollEach([...this.#targets, ...remembered]);
    for (let next; (next = unknownMembers(results, results)).length > 0;) {
      results.push(...await this.#pollEach(next));
    }
    const members = newestConfiguration(reportsOf(results))?.members;
    const isRemoved = (target: Target) =>
      remembered.includes(target) && members?.every(({ id }) => id !== target.node);
    return this.#record(results.filter(({ target }) => !isRemoved(target)));
  }

  /** Polls only the nodes that responded last time, to avoid a second timeout. */
  async refresh(): Promise<ClusterReports> {
    return this.#record(
      await Promise.all(
        this.#previous.map((result) => result.report === undefined ? result : this.#pollOne(result.target)),
      ),
    );
  }

  /** The errors of the latest poll. */
  get errors(): ClientError[] {
    return this.#previous.flatMap(({ error }) => error ?? []);
  }

  [Symbol.dispose](): void {
    this.#closeExcept([]);
  }

  #pollEach(targets: readonly Target[]): Promise<PollResult[]> {
    return Promise.all(targets.map((target) => this.#pollOne(target)));
  }

  async #pollOne(target: Target): Promise<PollResult> {
    const name = nameOf(target.address);
    const node = this.#nodes.get(name) ?? new PolledNode(target.address, this.#options);
    this.#nodes.set(name, node);
    return { target, ...await node.poll() };
  }

  #record(results: readonly PollResult[]): ClusterReports {
    const earlier = reportsOf(this.#previous);
    this.#previous = results;
    this.#closeExcept(results.map(({ target }) => nameOf(target.address)));
    return { ...summarize(results), earlier, configured: this.#targets.flatMap(({ node }) => node ?? []) };
  }

  #closeExcept(names: readonly string[]): void {
    for (const [name, node] of this.#nodes) {
      if (names.includes(name)) continue;
      node[Symbol.dispose]();
      this.#nodes.delete(name);
    }
  }
}

/**
 * Polls a cluster for a single command or request.
 *
 * @throws {UnauthenticatedError} if no node accepts the token
 */
export async function clusterReports(targets: readonly Target[], asking: Asking): Promise<ClusterReports> {
  using poller = new ClusterPoller(targets, asking);
  let cluster = await poller.poll();
  const areLagging = cluster.reports.some(hasLaggards);
  if (areLagging) await new Promise((resolve) => setTimeout(resolve, CATCH_UP_MS));
  // An election may have happened while waiting for unreachable nodes.
  if (areLagging || poller.errors.length > 0) cluster = await poller.refresh();
  const rejection = poller.errors.find((error) => error instanceof UnauthenticatedError);
  if (cluster.reports.length === 0 && rejection !== undefined) throw rejection;
  return cluster;
}

export function summarize(results: readonly PollResult[]): Omit<ClusterReports, "earlier" | "configured"> {
  const reports = reportsOf(results);
  return {
    reports,
    answeredAt: new Map(
      results.flatMap(({ target, report }) => report ? [[report.node, target.address]] : []),
    ),
    unreachable: unreachableOf(results, reports),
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
export async function fetchReport({ address }: Target, asking: Asking): Promise<NodeResult> {
  using node = new PolledNode(address, asking);
  return await node.fetch();
}

/** The newest configuration in these reports; undefined if there are no reports. */
export function newestConfiguration(reports: readonly NodeReport[]): Configuration | undefined {
  return reports.map(({ configuration }) => configuration)
    .toSorted((a, b) => b.term - a.term || b.index - a.index)[0];
}

interface PollResult extends NodeResult {
  readonly target: Target;
}

/** The members named in `results` that `polled` covers neither by a report nor by address. */
function unknownMembers(results: readonly PollResult[], polled: readonly PollResult[]): Target[] {
  const reports = reportsOf(polled);
  const names = new Set(polled.map(({ target }) => nameOf(target.address)));
  return (newestConfiguration(reportsOf(results))?.members ?? [])
    .filter(({ id }) => !reports.some(({ node }) => node === id))
    .map(targetOf)
    .filter(({ address }) => !names.has(nameOf(address)));
}

/** The reports, with only one for a node that answered at two addresses. */
function reportsOf(answers: readonly PollResult[]): NodeReport[] {
  const byNode = new Map(
    answers.flatMap(({ report }) => report === undefined ? [] : [[report.node, report]]),
  );
  return [...byNode.values()].sort((a, b) => a.node - b.node);
}

function unreachableOf(answers: readonly PollResult[], reports: readonly NodeReport[]): MissingNode[] {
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
