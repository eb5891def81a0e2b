/**
 * Combines the reports of several nodes: who the members are, and who leads.
 *
 * @module
 */
import {
  type Configuration,
  type FollowerReport,
  type Member,
  NO_CONFIGURATION,
} from "../../../packraft/mod.ts";
import { parseRoleReason } from "../../raft/role_reasons.ts";
import { nameOf, type ServerAddress } from "../../client/mod.ts";
import { type ClusterAdviser, type ClusterNotice, plainAdviceOf } from "./advice.ts";
import {
  type ClusterReports,
  type MissingNode,
  newestConfiguration,
  type NodeReport,
} from "./cluster_reports.ts";
import { isRejection, SILENCES } from "./unreachable_reason.ts";

/** Some nodes say that a node leads a term. They can be that node itself, or its followers. */
export interface Claim {
  readonly leader: number;
  readonly term: number;
  readonly by: readonly NodeReport[];
}

/** A shorter silence is not worth a word, however short the election timeout is. */
const LONG_MS = 1_000;

export class ClusterView {
  readonly reports: readonly NodeReport[];
  readonly configured: readonly number[];
  readonly configuration: Configuration;
  readonly voters: readonly number[];
  readonly quorum: number;
  /** The claim for the highest term, however old the reports of the nodes are. */
  readonly claim: Claim | undefined;
  /** The report of the leader, if that node itself claims the highest term for which anybody names a leader. */
  readonly leader: NodeReport | undefined;
  /** The nodes that are running, but rejected the status request. */
  readonly rejecting: readonly number[];
  readonly #missing: ReadonlyMap<number, string>;
  readonly #earlier: readonly NodeReport[];
  readonly #answeredAt: ReadonlyMap<number, ServerAddress>;
  readonly #advise: ClusterAdviser | undefined;

  constructor(
    { reports, earlier, answeredAt, unreachable, configured }: ClusterReports,
    advise?: ClusterAdviser,
  ) {
    this.reports = reports;
    this.configured = configured;
    this.configuration = newestConfiguration(reports) ?? NO_CONFIGURATION;
    this.voters = this.configuration.members.filter(({ role }) => role === "voter").map(({ id }) => id);
    this.quorum = Math.floor(this.voters.length / 2) + 1;
    this.claim = newestClaim(reports);
    this.leader = this.claim?.by.find(({ node, role }) => role === "leader" && node === this.claim?.leader);
    this.#missing = new Map(unreachable.map((missing) => [missing.node ?? 0, shownMissing(missing)]));
    this.rejecting = unreachable.flatMap(({ node, silence }) => isRejection(silence) ? node ?? [] : []);
    this.#earlier = earlier;
    this.#answeredAt = answeredAt;
    this.#advise = advise;
  }

  adviceOn(notice: ClusterNotice): string {
    return this.#advise?.(notice) ?? plainAdviceOf(notice);
  }

  reportOf(node: number): NodeReport | undefined {
    return this.reports.find((report) => report.node === node);
  }

  memberOf(node: number): Member | undefined {
    return this.configuration.members.find(({ id }) => id === node);
  }

  isMember(node: number): boolean {
    return this.memberOf(node) !== undefined;
  }

  isVoter(node: number): boolean {
    return this.voters.includes(node);
  }

  /**
   * Whether a node runs an incarnation that a later one has superseded. It is notified once that entry is known to be
   * committed. Until then, candidates that have the entry silently discard its votes.
   */
  isSuperseded({ node, role, roleReason, configuration }: NodeReport): boolean {
    const code = parseRoleReason(roleReason);
    if (role === "rejoining") return code === "supersededByPeer" || code === "supersededByLog";
    const incarnation = ({ members }: Configuration) => members.find(({ id }) => id === node)?.life ?? 0;
    return this.reports.some((other) =>
      incarnation(other.configuration) > incarnation(configuration) && isLong(other.roleMs, other) &&
      other.votes.some(({ id, answer }) => id === node && answer === "none")
    );
  }

  /** The reachable voters whose votes count. */
  get eligibleVoters(): number[] {
    return this.reports.filter((report) =>
      this.isVoter(report.node) && report.role !== "rejoining" && !this.isSuperseded(report)
    )
      .map(({ node }) => node);
  }

  /** The address where a silent node was looked for, and the result. Undefined if the node answers. */
  missingAt(node: number): string | undefined {
    return this.#missing.get(node);
  }

  /** Why a node has no report, as a phrase that follows its name. */
  describeMissing(node: number): string {
    const verb = this.rejecting.includes(node) ? "rejects the status request" : "does not answer";
    return `${verb} at ${this.missingAt(node) ?? "any address that is known"}`;
  }

  /** The address where a node has answered, if the members look for it elsewhere. */
  strayedTo(node: number): string | undefined {
    const [answeredAt, member] = [this.#answeredAt.get(node), this.memberOf(node)];
    if (answeredAt === undefined || member === undefined) return undefined;
    const isThere = answeredAt.host === member.host && answeredAt.port === member.clientPort;
    return isThere ? undefined : nameOf(answeredAt);
  }

  /** The last entry that a healthy follower of this leader has. Newer ones may still be on their way. */
  expectedOf({ node, term, lastLogIndex }: NodeReport): number {
    const earlier = this.#earlier.find((report) => report.node === node);
    return earlier?.role === "leader" && earlier.term === term ? earlier.lastLogIndex : lastLogIndex;
  }

  /** The members that do not answer. */
  get missing(): number[] {
    return this.configuration.members.map(({ id }) => id).filter((id) => this.#missing.has(id));
  }
}

/** The address of a node, and what happened there. */
export function shownMissing({ address, silence }: MissingNode): string {
  return `${nameOf(address)} (${SILENCES[silence]})`;
}

/** The address to which a node sends messages for another, according to its own configuration. */
export function peerAddressOf({ configuration }: NodeReport, node: number): string {
  const member = configuration.members.find(({ id }) => id === node);
  return member === undefined ? "no address" : nameOf({ host: member.host, port: member.peerPort });
}

/** Whether a node has not heard from another for so long that something is wrong. */
export function isSilent({ silentMs }: Pick<FollowerReport, "silentMs">, to: NodeReport): boolean {
  return isLong(silentMs, to);
}

/** Whether this node should have exchanged several messages in this time. An idle follower answers only twice in it. */
export function isLong(ms: number, { electionTimeoutMs }: NodeReport): boolean {
  return ms >= Math.max(LONG_MS, electionTimeoutMs);
}

/** The followers from which a node, if it leads, has not heard for long. */
export function silentFollowersOf(report: NodeReport): FollowerReport[] {
  return report.followers.filter((follower) => isSilent(follower, report));
}

function newestClaim(reports: readonly NodeReport[]): Claim | undefined {
  const claiming = reports.filter(({ leader, role }) => leader !== 0 || role === "leader");
  const term = Math.max(...claiming.map((report) => report.term));
  const by = claiming.filter((report) => report.term === term);
  const [first] = by;
  return first && { leader: leaderOf(first), term, by };
}

function leaderOf({ role, node, leader }: NodeReport): number {
  return role === "leader" ? node : leader;
}
