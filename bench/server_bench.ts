/**
 * Measures the Raft core alone: `deno bench bench/server_bench.ts`. Three servers exchange messages in
 * memory, with no disk or state machine.
 *
 * @module
 */
import { ADDRESS_BOOK } from "../src/config/addresses/mod.ts";
import { decodeMembership, encodeMembership, type Member } from "../packraft/mod.ts";
import { NOTHING_RECOVERED, type Proposal, RaftServer } from "../src/raft/mod.ts";

const IDS = [1, 2, 3];
const COMMAND_BYTES = 300;
/** The log is compacted after this many entries. */
const KEPT_ENTRIES = 16_384;
const ELECTION_MS = 1_000;

class InMemoryCluster {
  readonly #servers: ReadonlyMap<number, RaftServer>;
  readonly #leader: RaftServer;

  constructor() {
    const members = IDS.map((id): Member => (
      {
        id,
        host: "127.0.0.1",
        peerPort: 8_000 + id,
        clientPort: 9_000 + id,
        role: "voter",
        incarnation: 0,
        admission: 0,
      }
    ));
    this.#servers = new Map(IDS.map((id) => [
      id,
      new RaftServer(
        {
          id,
          configuration: { index: 0, term: 0, clusterUid: "", hasAddresses: false, members },
          codec: { encode: encodeMembership, decode: decodeMembership },
          addresses: ADDRESS_BOOK,
          heartbeatMs: 30,
          electionTimeoutMs: { min: 180, max: 360 },
          maxAppendBytes: 1 << 20,
          keptLogBytes: 0,
          maxInflightAppends: 16,
          maxInflightBytes: 1 << 24,
          clockOrigin: 1,
          random: () => 0.5,
        },
        NOTHING_RECOVERED,
        0,
      ),
    ]));
    this.#leader = this.#server(1);
    // Only node 1's clock advances, so no other node campaigns.
    this.#leader.step({ kind: "time", nowMs: ELECTION_MS });
    this.#settle();
    if (this.#leader.view().role !== "leader") throw new Error("node 1 was not elected");
  }

  /** Returns once the leader has applied the proposals. */
  write(proposals: readonly Proposal[]): void {
    const goal = this.#leader.view().lastLogIndex + proposals.length;
    this.#leader.step({ kind: "propose", proposals });
    this.#settle();
    // Check only the leader: followers learn the commit index from the next append.
    if (this.#leader.view().lastApplied !== goal) throw new Error(`entry ${goal} is not committed`);
  }

  #settle(): void {
    for (let isQuiet = false; !isQuiet;) {
      isQuiet = true;
      for (const [id, server] of this.#servers) {
        const { messages, persist, committed } = server.ready();
        for (const { to, message } of messages) this.#server(to).step({ kind: "message", from: id, message });
        if (persist !== undefined) server.step({ kind: "persisted", sequence: persist.sequence });
        const last = committed[committed.length - 1];
        if (last !== undefined) {
          server.step({ kind: "applied", upTo: last.index });
          if (last.index - server.view().snapshot.index > KEPT_ENTRIES) {
            server.step({ kind: "snapshotTaken", index: last.index });
          }
        }
        isQuiet &&= messages.length === 0 && persist === undefined && last === undefined;
      }
    }
  }

  #server(id: number): RaftServer {
    const server = this.#servers.get(id);
    if (server === undefined) throw new RangeError(`there is no node ${id}`);
    return server;
  }
}

function createProposals(count: number): Proposal[] {
  return Array.from(
    { length: count },
    (_, token) => ({ token, data: new Uint8Array(COMMAND_BYTES).fill(token) }),
  );
}

for (const count of [1, 16, 256]) {
  const cluster = new InMemoryCluster();
  const proposals = createProposals(count);
  Deno.bench(
    `three servers commit ${count === 1 ? "a write" : `${count} writes`} of ${COMMAND_BYTES} B`,
    () => {
      cluster.write(proposals);
    },
  );
}
