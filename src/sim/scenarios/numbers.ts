/**
 * Numbers that are damaged: whatever a message holds, the cluster works afterwards.
 *
 * @module
 */
import type { PeerMessage } from "../../../packraft/mod.ts";
import type { Random } from "../../platform/virtual/mod.ts";
import type { Stage } from "../dsl/context.ts";
import { scenario } from "../dsl/scenario.ts";

/** No cluster reaches these numbers: they are refused wherever they stand (`src/raft/integrity/range_checks.ts`). */
const ABSURD: readonly number[] = [
  Number.MAX_SAFE_INTEGER,
  Number.MAX_SAFE_INTEGER - 1,
  Number.MAX_SAFE_INTEGER - 3,
  2 ** 52,
  2 ** 49,
  2 ** 48,
];
/** These could be true, as far as the receiver knows. */
const LARGE: readonly number[] = [2 ** 47, 2 ** 46, 2 ** 40, 2 ** 32, 2 ** 31, 2 ** 20];
/**
 * In these fields a number makes a promise. One that could be true is believed, and does harm
 * (docs/internals/design/storage.md). So they
 * get only absurd numbers.
 */
const PROMISES: readonly string[] = [
  "AppendEntriesRequest.leaderCommit",
  "RequestVoteRequest.lastLogIndex",
  "RejoinResponse.configurations",
];
/** These have 32 bits. */
const HASHES: readonly string[] = ["stateHash", "wrongHash", "checksum"];

/** What a cluster is doing while numbers are damaged, so that in time every node is hit in every role. */
const OCCASIONS: readonly ((c: Stage) => void)[] = [
  // Followers and a leader at work.
  (c) => {
    for (let i = 0; i < 10; i++) {
      c.beginPut("y", `${i}`, { at: c.leader || 1 });
      c.requests.get("y", c.random.pick(c.nodes), "any");
      c.advance(40);
    }
  },
  // Candidates.
  (c) => {
    const { leader } = c;
    c.isolate(leader || 1);
    c.advance(1_500);
    c.heal();
  },
  // A successor.
  (c) => void c.members.transfer(c.random.pick([1, 2, 3])),
  // One that has forgotten everything.
  (c) => {
    const node = c.random.pick([1, 2, 3]);
    c.wipe(node);
    c.restart(node);
    c.advance(1_000);
  },
  // One that is sent a snapshot.
  (c) => {
    const node = c.random.pick(c.nodes.filter((each) => each !== c.leader && c.isUp(each)));
    c.crash(node);
    for (let i = 0; i < 5; i++) {
      c.beginPut(`k${i}`, "v".repeat(100), { at: c.leader || 1 });
      c.advance(20);
    }
    for (const other of c.nodes) if (c.isUp(other)) c.beginSnapshot(other);
    c.advance(200);
    c.restart(node);
    c.advance(500);
  },
];

const ROLES = ["follower", "preCandidate", "candidate", "leader", "rejoining"] as const;

export const NUMBER_SCENARIOS = [
  scenario("damaged-numbers", {
    nodes: 3,
    says:
      "whichever number of a message is damaged, and in whichever role a node takes it in, the cluster goes on: " +
      "it elects, commits and hands over",
    source: "docs/internals/design/storage.md: one message with the term 2^53-3 ended a cluster for good",
    settings: { spares: 1, snapshotChunkBytes: 40, segmentBytes: 2_000, keptLogBytes: 0 },
  }, (c) => {
    c.elect();
    c.put("x", "0");
    for (let round = 1; round <= 6; round++) {
      if (round === 3) c.members.add(4); // a learner, for as long as it takes
      let left = 1 + c.random.below(3);
      const damaged: string[] = [];
      const role = c.random.pick(ROLES);
      const damage = c.distort((message, from, to) => {
        // Leaders and followers send the most messages, but the rare messages must get their turn too.
        const isCommon = message.type.startsWith("AppendEntries");
        if (left === 0 || c.role(to) !== role || !c.random.chance(isCommon ? 0.05 : 0.5)) return undefined;
        left--;
        const { message: instead, what } = withDamagedNumber(message, c.random);
        damaged.push(`node ${from} to node ${to}, ${c.role(to)}: ${what}`);
        return instead;
      });
      c.random.pick(OCCASIONS)(c);
      damage.end();
      c.put("x", `${round}`);
      c.settle();
      const to = c.random.pick([1, 2, 3].filter((node) => node !== c.leader));
      c.members.transfer(to);
      c.expectSame(`the leader after it was handed over to node ${to}`, c.elect(to), to);
      c.expectSame("x", c.get("x"), `${round}`);
      const down = c.nodes.filter((node) => !c.isUp(node) && (node < 4 || round > 3));
      c.expect("all nodes run", down.length === 0, { down, damaged });
    }
  }),

  scenario("last-term", {
    nodes: 3,
    says: "a term that no cluster can have reached is not believed, for no election could follow it",
    source: "docs/internals/design/storage.md",
    stresses: ({ event }) => event?.kind === "role" && event.from === "leader" && event.to === "follower",
  }, (c) => {
    c.elect(1);
    c.settle();
    const term = Number.MAX_SAFE_INTEGER;
    const damage = c.distort((message, from, to) => {
      if (message.type !== "AppendEntriesRequest") return undefined;
      c.tell(
        `node ${from} to node ${to}: a damaged heartbeat, with term ${term} in the place of ${message.term}`,
      );
      return { ...message, term };
    });
    c.until("a heartbeat is damaged", () => damage.count > 0);
    damage.end();
    c.advance(3_000);
    c.expect("somebody leads", c.leader !== 0, { terms: c.nodes.map((node) => c.term(node)) });
  }),
];

/**
 * Messages from a node in whose memory a bit has flipped. They are unchanged, except for one number that is much too
 * large.
 *
 * Returns `message` with one number damaged, and says which.
 */
export function withDamagedNumber(
  message: PeerMessage,
  random: Random,
): { message: PeerMessage; what: string } {
  const record: Record<string, unknown> = { ...message };
  const names = Object.keys(record).filter((name) =>
    typeof record[name] === "number" || isFilled(record[name])
  );
  const name = random.pick(names);
  const what = `${message.type}.${name}`;
  const values = PROMISES.includes(what) ? ABSURD : [...ABSURD, ...LARGE];
  const value = HASHES.includes(name) ? random.below(2 ** 32) : random.pick(values);
  const old = record[name];
  if (!isFilled(old)) return { message: { ...record, [name]: value } as unknown as PeerMessage, what };
  // Damages the index or the term of an entry or a configuration.
  const at = random.below(old.length);
  const part = random.pick(["index", "term"]);
  const list = old.map((item, place) => place === at ? { ...item, [part]: value } : item);
  return { message: { ...record, [name]: list } as unknown as PeerMessage, what: `${what}[${at}].${part}` };
}

/** Whether it is a list of entries or of configurations with something in it. */
function isFilled(value: unknown): value is readonly object[] {
  return Array.isArray(value) && value.length > 0;
}
