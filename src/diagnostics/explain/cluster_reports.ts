/**
 * Polls the configured nodes and every member that they report, since the configuration file may be outdated.
 *
 * @module
 */
import type { ClientResponseOf, Configuration, Member } from "../../../packraft/mod.ts";
import {
  type ClientError,
  formatServerAddress,
  type Route,
  type ServerAddress,
  UnauthenticatedError,
} from "../../client/mod.ts";
import { type NodeResult, PolledNode, type PollOptions, type StatusOptions } from "./polled_node.ts";
import { findUncomparedFollowers } from "./state_comparison.ts";
import { isRejection, type UnreachableReason } from "./unreachable_reason.ts";

/** A node to poll. `node` is undefined if only an address was specified. */
export interface Target {
  readonly node: number | undefined;
  readonly address: ServerAddress;
}

/** A node's status report. */
export type NodeReport = ClientResponseOf<"StatusResponse">;

/** A node without a report, with the last address tried. */
export interface MissingNode extends Target {
  readonly cause: UnreachableReason;
}

/** The result of polling all nodes. */
export interface ClusterReports {
  /** Sorted by node id. */
  readonly reports: readonly NodeReport[];
  /** The reports of the previous poll, if any. */
  readonly earlier: readonly NodeReport[];
  /** The address at which each node responded. */
  readonly respondedAt: ReadonlyMap<number, ServerAddress>;
  /** The nodes that returned no report. */
  readonly unreachable: readonly MissingNode[];
  /** The ids of the initial targets. */
  readonly configured: readonly number[];
}

/**
 * How long to wait before a second poll that shows which followers really lag. A healthy follower replicates
 * its leader's entries within this time.
 */
export const CATCH_UP_MS = 200;
/** The timeout per node. It covers three slow round trips (TCP, TLS and the request) and a pause. */
export const MAX_WAIT_MS = 2_000;

/** Collects the status reports of a cluster, discovering its members from the reports. */
export class ClusterPoller implements Disposable {
  readonly #targets: readonly Target[];
  readonly #options: PollOptions;
  /** The connection to each polled node, keyed by formatted address. */
  readonly #nodes = new Map<string, PolledNode>();
  #previous: readonly PollResult[] = [];

  constructor(targets: readonly Target[], options: PollOptions) {
    this.#targets = targets;
    this.#options = options;
  }

  /** Polls the targets and all members. Wait for one poll to finish before starting the next. */
  async poll(): Promise<ClusterReports> {
    // Also poll the members that the previous poll found, so that the cluster stays visible if the initial
    // targets go down.
    const remembered = unknownMembers(this.#previous, this.#previous.slice(0, this.#targets.length));
    const results = await this.#pollEach([...this.#targets, ...remembered]);
    for (let next; (next = unknownMembers(results, results)).length > 0;) {
      results.push(...await this.#pollEach(next));
    }
    const members = newestConfiguration(uniqueReports(results))?.members;
    const isRemoved = (target: Target) =>
      remembered.includes(target) && members?.every(({ id }) => id !== target.node);
    return this.#record(results.filter(({ target }) => !isRemoved(target)));
  }

  /** Polls only the nodes that responded last time, to avoid a second timeout. */
  async refresh(): Promise<ClusterReports> {
    return this.#record(
      await Promise.all(
        this.#previous.map(async (result) => {
          if (result.report === undefined) return result;
          const latest = await this.#pollOne(result.target);
          // Keep the old result if a different node responded. The address may be a load balancer that picks
          // another node each time.
          return latest.report === undefined || latest.report.node === result.report.node ? latest : result;
        }),
      ),
    );
  }

  /**
   * Polls the cluster, and polls again if a node lagged, had not had its state compared with the leader's, or
   * failed to respond. Rejects if no node accepts the token.
   */
  async pollSettled(): Promise<ClusterReports> {
    let cluster = await this.poll();
    const committed = Math.max(...cluster.reports.map(({ commitIndex }) => commitIndex));
    const areLagging = cluster.reports.some((report) =>
      hasLaggingFollowers(report) || report.lastApplied < committed ||
      findUncomparedFollowers(report, cluster.reports).length > 0
    );
    if (areLagging) await new Promise((resolve) => setTimeout(resolve, CATCH_UP_MS));
    // Poll again after errors too: an election may have happened while the first poll waited for unreachable
    // nodes.
    if (areLagging || this.errors.length > 0) cluster = await this.refresh();
    const rejection = this.errors.find((error) => error instanceof UnauthenticatedError);
    if (cluster.reports.length === 0 && rejection !== undefined) throw rejection;
    return cluster;
  }

  /** Consents to a node's question, by the route on which it responded to the latest poll. */
  async consent(node: number, questionId: number): Promise<void> {
    const { target, isForwarded } = this.#previous.find(({ report }) => report?.node === node) ?? {};
    const route = target && (isForwarded ? this.#findForwardedRoute(target) : target.address);
    if (route !== undefined) await this.#nodes.get(formatServerAddress(route))?.consent(questionId);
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
    const route = this.#findForwardedRoute(target);
    if (route === undefined) return { target, ...await this.#pollAt(target.address) };
    if (this.#previous.some((result) => result.isForwarded && result.target.node === target.node)) {
      const result = await this.#pollAt(route);
      if (result.report !== undefined) return { target, ...result, isForwarded: true };
    }
    const direct = await this.#pollAt(target.address);
    // A rejection normally proves that the node was reached. "wrongPort" does not: from this host, the node's
    // advertised address may lead to some other server, so try the forwarded route.
    const isRejected = isRejection(direct.cause) && direct.cause !== "wrongPort";
    if (direct.report !== undefined || isRejected) return { target, ...direct };
    const { report } = await this.#pollAt(route);
    return report === undefined ? { target, ...direct } : { target, report, isForwarded: true };
  }

  /**
   * Returns a route to a member through the first initial target that was given only by address, or undefined
   * if there is none. Such a target may be a tunnel, and the only way to reach the members that it reports.
   */
  #findForwardedRoute({ node, address }: Target): Route | undefined {
    const entry = this.#targets.find((target) => target.node === undefined);
    return entry === undefined || node === undefined
      ? undefined
      : { ...entry.address, forward: { node, address } };
  }

  #pollAt(address: ServerAddress): Promise<NodeResult> {
    const name = formatServerAddress(address);
    return this.#nodes.getOrInsertComputed(name, () => new PolledNode(address, this.#options)).poll();
  }

  #record(results: readonly PollResult[]): ClusterReports {
    const earlier = uniqueReports(this.#previous);
    this.#previous = results;
    const addresses = results.flatMap((
      { target },
    ) => [target.address, this.#findForwardedRoute(target) ?? target.address]);
    this.#closeExcept(addresses.map(formatServerAddress));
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
export async function fetchClusterReports(
  targets: readonly Target[],
  options: StatusOptions,
): Promise<ClusterReports> {
  using poller = new ClusterPoller(targets, options);
  return await poller.pollSettled();
}

export function summarize(results: readonly PollResult[]): Omit<ClusterReports, "earlier" | "configured"> {
  const reports = uniqueReports(results);
  return {
    reports,
    respondedAt: new Map(
      results.flatMap(({ target, report }) => report ? [[report.node, target.address]] : []),
    ),
    unreachable: findUnreachable(results, reports),
  };
}

/**
 * Whether a leader reports a follower that lacks some of its entries. Lag is normal under write load, so it
 * takes a second poll to see whether the follower is catching up.
 */
function hasLaggingFollowers({ followers, lastLogIndex }: NodeReport): boolean {
  return followers.some(({ matchIndex }) => matchIndex < lastLogIndex);
}

/** Fetches one node's report, or the error that prevented it. */
export async function fetchReport({ address }: Target, options: StatusOptions): Promise<NodeResult> {
  using node = new PolledNode(address, options);
  return await node.fetch();
}

export function newestConfiguration(reports: readonly NodeReport[]): Configuration | undefined {
  return reports.map(({ configuration }) => configuration)
    .toSorted((a, b) => b.term - a.term || b.index - a.index)[0];
}

interface PollResult extends NodeResult {
  readonly target: Target;
  readonly isForwarded?: boolean;
}

/**
 * Returns the members that remain to be polled: those in the newest configuration in `results` for which
 * `polled` has neither a report nor an attempt at the same address.
 */
function unknownMembers(results: readonly PollResult[], polled: readonly PollResult[]): Target[] {
  const reports = uniqueReports(polled);
  const names = new Set(polled.map(({ target }) => formatServerAddress(target.address)));
  return (newestConfiguration(uniqueReports(results))?.members ?? [])
    .filter(({ id }) => !reports.some(({ node }) => node === id))
    .map(toTarget)
    .filter(({ address }) => !names.has(formatServerAddress(address)));
}

/** Returns one report per node, sorted by id, even if a node responded at two addresses. */
function uniqueReports(results: readonly PollResult[]): NodeReport[] {
  const byNode = new Map(
    results.flatMap(({ report }) => report === undefined ? [] : [[report.node, report]]),
  );
  return [...byNode.values()].sort((a, b) => a.node - b.node);
}

function findUnreachable(results: readonly PollResult[], reports: readonly NodeReport[]): MissingNode[] {
  const causes = new Map(results.map(({ target, cause }) => [formatServerAddress(target.address), cause]));
  const missing = (target: Target) => ({
    ...target,
    cause: causes.get(formatServerAddress(target.address)) ?? "timeout",
  });
  const polled = [...new Set(results.map(({ target }) => target))];
  const members = newestConfiguration(reports)?.members.map(toTarget) ?? [];
  const responded = new Set(reports.map(({ node }) => node));
  // If a node is in both `polled` and `members`, `byNode` keeps the later entry. That has the address from
  // the cluster's membership, which is newer than the one in the configuration file.
  const unresponsive = [...polled, ...members].filter(({ node }) =>
    node !== undefined && !responded.has(node)
  );
  const byNode = new Map(unresponsive.map((target) => [target.node, target]));
  const sorted = [...byNode.values()].sort((a, b) => (a.node ?? 0) - (b.node ?? 0));
  const unidentified = polled.filter(({ node }) => node === undefined && reports.length === 0);
  return [...unidentified, ...sorted].map(missing);
}

function toTarget({ id, host, clientPort }: Member): Target {
  return { node: id, address: { host, port: clientPort } };
}
