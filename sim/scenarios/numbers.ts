/**
 * Scenarios in which the cluster must survive corrupted numeric fields in peer messages.
 *
 * @module
 */
import type { PeerMessage } from "../../packraft/mod.ts";
import type { Random } from "../platform/mod.ts";
import type { ScenarioContext } from "../dsl/context.ts";
import { scenario } from "../dsl/scenario.ts";

/**
 * Values that no real run can reach, which a receiver rejects in the fields that it checks
 * (`src/raft/integrity/range_checks.ts`).
 */
const OUT_OF_RANGE: readonly number[] = [
  Number.MAX_SAFE_INTEGER,
  Number.MAX_SAFE_INTEGER - 1,
  Number.MAX_SAFE_INTEGER - 3,
  2 ** 52,
  2 ** 49,
  2 ** 48,
];
/** Large values that the receiver cannot rule out. */
const LARGE: readonly number[] = [2 ** 47, 2 ** 46, 2 ** 40, 2 ** 32, 2 ** 31, 2 ** 20];
/**
 * The message fields that are corrupted only with out-of-range values. Safety depends on these fields, and a
 * receiver trusts a plausible wrong value (docs/internals/design/storage.md).
 */
const TRUSTED_FIELDS: readonly string[] = [
  "AppendEntriesRequest.leaderCommit",
  "RequestVoteRequest.lastLogIndex",
  "RejoinResponse.configurations",
];
/** The message fields that hold a 32-bit hash, and so are corrupted with a random 32-bit value. */
const HASHES: readonly string[] = ["digest", "chainHash", "wrongDigest", "checksum"];

/** Workloads that run during the corruption, chosen to cover every role. */
const WORKLOADS: readonly ((c: ScenarioContext) => void)[] = [
  // Normal replication.
  (c) => {
    for (let i = 0; i < 10; i++) {
      c.startPut("y", `${i}`, { at: c.leader || 1 });
      c.requests.get("y", c.random.pick(c.nodes), "any");
      c.advance(40);
    }
  },
  // An election.
  (c) => {
    const { leader } = c;
    c.isolate(leader || 1);
    c.advance(1_500);
    c.heal();
  },
  // A leadership transfer.
  (c) => void c.members.transfer(c.random.pick([1, 2, 3])),
  // A rejoin after disk loss.
  (c) => {
    const node = c.random.pick([1, 2, 3]);
    c.wipe(node);
    c.restart(node);
    c.advance(1_000);
  },
  // A snapshot transfer.
  (c) => {
    const node = c.random.pick(c.nodes.filter((each) => each !== c.leader && c.isUp(each)));
    c.crash(node);
    for (let i = 0; i < 5; i++) {
      c.startPut(`k${i}`, "v".repeat(100), { at: c.leader || 1 });
      c.advance(20);
    }
    for (const other of c.nodes) if (c.isUp(other)) c.startSnapshot(other);
    c.advance(200);
    c.restart(node);
    c.advance(500);
  },
];

const ROLES = ["follower", "preCandidate", "candidate", "leader", "rejoining"] as const;

export const NUMBER_SCENARIOS = [
  scenario("damaged-numbers", {
    nodes: 3,
    description:
      "elections, commits and transfers still work after any numeric field is corrupted, in any role",
    source: "docs/internals/design/storage.md#range-checks-on-terms-and-indexes",
    settings: { spares: 1, snapshotChunkBytes: 40, segmentBytes: 2_000, keptLogBytes: 0 },
  }, (c) => {
    c.elect();
    c.put("x", "0");
    for (let round = 1; round <= 6; round++) {
      if (round === 3) c.members.add(4); // covers the learner role until it is promoted
      let left = 1 + c.random.below(3);
      const damaged: string[] = [];
      const role = c.random.pick(ROLES);
      const damage = c.rewrite((message, from, to) => {
        // Favour the rare message types, since AppendEntries dominates the traffic.
        const isCommon = message.type.startsWith("AppendEntries");
        if (left === 0 || c.role(to) !== role || !c.random.chance(isCommon ? 0.05 : 0.5)) return undefined;
        left--;
        const { message: corrupted, what } = withDamagedNumber(message, c.random);
        damaged.push(`node ${from} to node ${to}, ${c.role(to)}: ${what}`);
        return corrupted;
      });
      c.random.pick(WORKLOADS)(c);
      damage.stop();
      c.put("x", `${round}`);
      c.settle();
      const to = c.random.pick([1, 2, 3].filter((node) => node !== c.leader));
      c.members.transfer(to);
      c.expectEqual(`the leader after the transfer to node ${to}`, c.elect(to), to);
      c.expectEqual("x", c.get("x"), `${round}`);
      const down = c.nodes.filter((node) => !c.isUp(node) && (node < 4 || round > 3));
      c.expect("all nodes are running", down.length === 0, { down, damaged });
    }
  }),

  scenario("last-term", {
    nodes: 3,
    description: "an out-of-range term is ignored, because no election could follow it",
    source: "docs/internals/design/storage.md#range-checks-on-terms-and-indexes",
    highlights: ({ event }) => event?.kind === "role" && event.from === "leader" && event.to === "follower",
  }, (c) => {
    c.elect(1);
    c.settle();
    const term = Number.MAX_SAFE_INTEGER;
    const damage = c.rewrite((message, from, to) => {
      if (message.type !== "AppendEntriesRequest") return undefined;
      c.log(
        `node ${from} to node ${to}: corrupted heartbeat with term ${term} instead of ${message.term}`,
      );
      return { ...message, term };
    });
    c.until("a heartbeat is corrupted", () => damage.count > 0);
    damage.stop();
    c.advance(3_000);
    c.expect("there is a leader", c.leader !== 0, { terms: c.nodes.map((node) => c.term(node)) });
  }),
];

/**
 * Simulates a bit flip in the sender's memory. Returns a copy of `message` with one number corrupted, and
 * that field's name.
 */
export function withDamagedNumber(
  message: PeerMessage,
  random: Random,
): { message: PeerMessage; what: string } {
  const record: Record<string, unknown> = { ...message };
  const names = Object.keys(record).filter((name) =>
    typeof record[name] === "number" || isNonEmptyArray(record[name])
  );
  const name = random.pick(names);
  const what = `${message.type}.${name}`;
  const values = TRUSTED_FIELDS.includes(what) ? OUT_OF_RANGE : [...OUT_OF_RANGE, ...LARGE];
  const value = HASHES.includes(name) ? random.below(2 ** 32) : random.pick(values);
  const old = record[name];
  if (!isNonEmptyArray(old)) return { message: { ...record, [name]: value } as unknown as PeerMessage, what };
  // Corrupt the index or term of one entry or configuration.
  const at = random.below(old.length);
  const part = random.pick(["index", "term"]);
  const list = old.map((item, index) => index === at ? { ...item, [part]: value } : item);
  return { message: { ...record, [name]: list } as unknown as PeerMessage, what: `${what}[${at}].${part}` };
}

function isNonEmptyArray(value: unknown): value is readonly object[] {
  return Array.isArray(value) && value.length > 0;
}
