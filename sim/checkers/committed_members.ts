/**
 * The checker's model of cluster membership, derived from durable and committed entries rather than from any
 * node's view.
 *
 * @module
 */
import { decodeMembership, type Entry } from "../../packraft/mod.ts";
import type { Configuration, NodeId, RaftView } from "../../src/raft/mod.ts";
import { Violation } from "./violation.ts";

export class CommittedMembers {
  /** The committed configurations in log order, starting with the initial one. */
  readonly #committed: Configuration[];
  /** Index of the entry that added each learner. */
  readonly #addedAt = new Map<NodeId, number>();

  constructor(initial: Configuration) {
    this.#committed = [initial];
  }

  get newest(): Configuration {
    const newest = this.#committed.at(-1);
    if (newest === undefined) throw new Error("missing initial configuration");
    return newest;
  }

  /**
   * Checks a configuration that a leader appended after `before`. `durableUpTo` returns a node's last durable
   * index.
   */
  checkAppended(
    view: RaftView,
    before: Configuration,
    durableUpTo: (node: NodeId) => number,
  ): void {
    const { id, configuration, commitIndex, currentTerm, log } = view;
    if (commitIndex < before.index || log.termAt(commitIndex) !== currentTerm) {
      throw new Violation(
        "members-change-in-order",
        `node ${id}, leader of term ${currentTerm}, has committed up to entry ${commitIndex} but changed membership ` +
          `at entry ${configuration.index} (previous change: entry ${before.index})`,
      );
    }
    for (const { id: node } of configuration.members) {
      if (before.members.every((member) => member.id !== node)) this.#addedAt.set(node, configuration.index);
    }
    const promoted = votersIn(configuration).filter((node) => !votersIn(before).includes(node));
    for (const node of promoted) {
      if (durableUpTo(node) >= (this.#addedAt.get(node) ?? 0)) continue;
      throw new Violation(
        "promoted-when-caught-up",
        `node ${id} promoted node ${node} at entry ${configuration.index}, but that node's log ends at ` +
          `${durableUpTo(node)}`,
      );
    }
  }

  /** Records the first observed commit of an entry. */
  record(entry: Entry): void {
    if (entry.kind !== "configuration" || entry.index <= this.newest.index) return;
    const next = decodeConfiguration(entry);
    const before = votersIn(this.newest);
    const after = votersIn(next);
    const changed = [
      ...before.filter((id) => !after.includes(id)),
      ...after.filter((id) => !before.includes(id)),
    ];
    if (changed.length > 1) {
      throw new Violation(
        "one-voter-at-a-time",
        `entry ${entry.index} changes the voters from ${before.join(", ")} to ${after.join(", ")}`,
      );
    }
    this.#committed.push(next);
  }

  /** Configurations that some node may be using: the latest committed one and any later ones in `logs`. */
  active(logs: Iterable<readonly Entry[]>): Configuration[] {
    const { newest } = this;
    const later = new Map<string, Configuration>();
    for (const log of logs) {
      for (let at = newest.index; at < log.length; at++) {
        const entry = log[at];
        if (entry?.kind === "configuration") {
          later.set(`${entry.term}/${entry.index}`, decodeConfiguration(entry));
        }
      }
    }
    return [newest, ...later.values()];
  }
}

export function votersIn({ members }: Pick<Configuration, "members">): NodeId[] {
  return members.filter(({ role }) => role === "voter").map(({ id }) => id);
}

function decodeConfiguration({ index, term, data }: Entry): Configuration {
  return { index, term, ...decodeMembership(data) };
}
