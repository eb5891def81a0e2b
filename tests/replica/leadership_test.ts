import { assertEquals } from "@std/assert";
import type { ClientResponse, PeerMessage } from "../../packraft/mod.ts";
import { Store } from "../../src/kv/mod.ts";
import { Replica } from "../../src/replica/mod.ts";
import { createStubStorage } from "../support/replica/stub_storage.ts";
import {
  acknowledgement,
  advanceTime,
  appendRequest,
  createRaftOptions,
  votesFor,
} from "../support/replica/options.ts";
import { INSTANT_DISK } from "../support/storage/blocking.ts";

const key = new TextEncoder().encode("k");
const MAX_PENDING = 8;

/** Node 1 of three. The test plays the peers that elect, acknowledge and depose it. */
class LeaderFixture {
  readonly responses = new Map<string, ClientResponse[]>();
  readonly replica: Replica<string, Store>;
  #nowMs = 0;
  #sequence = 0;

  constructor() {
    const output = {
      ...INSTANT_DISK,
      send: () => {},
      respond: (luid: string, responses: Iterable<ClientResponse>) => {
        assertEquals(this.responses.has(luid), false, `${luid} got two responses`);
        this.responses.set(luid, [...responses]);
      },
      emit: () => {},
    };
    this.replica = new Replica(
      {
        raft: createRaftOptions([1, 2, 3]),
        storage: createStubStorage(),
        store: new Store(),
        clusterId: "drafty",
        maxPendingRequests: MAX_PENDING,
        maxUncommittedBatches: 2,
        snapshotAfterBytes: 1_000_000,
        snapshotChunkBytes: 1_000,
      },
      output,
      0,
    );
  }

  lead(): void {
    advanceTime(this.replica, this.#nowMs, this.#nowMs += 200);
    for (const vote of votesFor(this.replica.view().currentTerm + 1)) this.receive(vote);
    assertEquals(this.replica.view().role, "leader");
  }

  /** Node 2 leads the next term and overwrites all uncommitted entries. */
  depose(): void {
    const { currentTerm, commitIndex, log } = this.replica.view();
    const index = commitIndex + 1;
    this.receive(appendRequest({
      term: currentTerm + 1,
      prevLogIndex: commitIndex,
      prevLogTerm: log.termAt(commitIndex) ?? 0,
      leaderCommit: index,
      entries: [{ index, term: currentTerm + 1, kind: "noop", data: new Uint8Array() }],
    }));
  }

  /** Node 2 acknowledges the whole log and `readRound`. */
  acknowledge(readRound: number): void {
    const { currentTerm, lastLogIndex } = this.replica.view();
    this.receive(acknowledgement(currentTerm, lastLogIndex, { readRound }));
  }

  receive(message: PeerMessage): void {
    this.replica.receive(2, message);
    this.replica.flush();
  }

  put(luid: string): void {
    const session = { clientId: new Uint8Array(16), sequence: ++this.#sequence, acknowledgedUpTo: 0 };
    this.replica.request(luid, { type: "PutRequest", ...session, key, value: key });
  }

  get(luid: string): void {
    this.replica.request(luid, { type: "GetRequest", key, mode: "leader" });
  }

  outcome(luid: string): string {
    const [response] = this.responses.get(luid) ?? [];
    return response === undefined
      ? "none"
      : response.type === "ErrorResponse"
      ? response.code
      : response.type;
  }
}

Deno.test("across many leader changes, every request gets exactly one response and no slot leaks", () => {
  const fixture = new LeaderFixture();
  let requestCount = 0;
  for (let round = 0; round < 40; round++) {
    fixture.lead();
    fixture.put(`before ${round}`); // its entry is replaced by the next leader's
    fixture.get(`read before ${round}`);
    fixture.replica.flush();
    if (round % 3 > 0) fixture.put(`unflushed ${round}`); // arrives in the iteration that loses leadership
    if (round % 3 > 1) fixture.get(`unflushed read ${round}`);
    requestCount += 2 + round % 3;
    fixture.depose();
    assertEquals(fixture.outcome(`before ${round}`), "leadershipLost");
    assertEquals(fixture.responses.size, requestCount, `round ${round}: every request has a response`);
  }
  // All slots are free, so exactly MAX_PENDING requests are accepted.
  fixture.lead();
  for (let i = 0; i < MAX_PENDING; i++) fixture.put(`full ${i}`);
  fixture.put("one more");
  assertEquals([fixture.outcome("full 7"), fixture.outcome("one more")], ["none", "busy"]);
});

Deno.test("completed reads and writes release their slots", () => {
  const fixture = new LeaderFixture();
  fixture.lead();
  for (let round = 1; round <= 30; round++) {
    for (let i = 0; i < MAX_PENDING / 2; i++) {
      fixture.put(`w${round}.${i}`);
      fixture.get(`r${round}.${i}`);
    }
    fixture.replica.flush();
    // The first acknowledgement commits the no-op, which must precede any read round.
    fixture.acknowledge(round - 1);
    fixture.acknowledge(round);
    assertEquals(
      [fixture.outcome(`w${round}.3`), fixture.outcome(`r${round}.3`)],
      ["PutResponse", "GetResponse"],
    );
  }
});
