/**
 * Scenarios for transactions, TTLs, leases and watches.
 *
 * @module
 */
import { type ClaimUpdate, type MessageId, NO_JOB_RESULT, type SettingChange } from "../../packraft/mod.ts";
import { encodeTenant, type EnqueueOptions } from "../../src/calls/mod.ts";
import type { ScenarioContext } from "../dsl/context.ts";
import { Violation } from "../checkers/violation.ts";
import { initialConfiguration } from "../bootstrap.ts";
import { scenario } from "../dsl/scenario.ts";
import { setMutation } from "../dsl/store_steps.ts";
import { SERVICE_SCENARIOS } from "../etcd/scenarios.ts";
import { SLICED_SCENARIOS } from "../etcd/sliced_scenarios.ts";
import {
  createJob,
  CROWD_GROUPS,
  EFFECT,
  FLOOD_JOBS,
  OUTCOME_KEYS,
  QUEUE,
} from "../workload/queue_client.ts";

const CONSUME = {
  ...QUEUE,
  updates: [],
  limit: 0,
  acceptsSuspect: false,
  ttlMs: 60_000,
  consumer: 0,
  idleMs: 0,
  idleVersion: 0,
};

function createQueueSteps(c: ScenarioContext) {
  return {
    /** Returns the id of the first job. */
    enqueue(description: string, ...jobs: EnqueueOptions[]): MessageId {
      const mutations = jobs.map((job) => createJob(job));
      const version = c.store.submit(description, "atomic", { database: "", checks: [], mutations });
      return { version, position: 0 };
    },
    claim(limit = 5): void {
      c.store.start(`claim up to ${limit} jobs`, "consume", { ...CONSUME, limit });
      c.advance(1_200);
    },
    /** Claims the next job, which is `id`, and returns the claim. */
    claimOne(id: MessageId, ttlMs = CONSUME.ttlMs): number {
      const isDone = c.store.start(`claim a job for ${ttlMs} ms`, "consume", { ...CONSUME, limit: 1, ttlMs });
      c.until("the job is claimed", isDone);
      return c.store.findClaim(c.leader, id);
    },
    update(update: Omit<ClaimUpdate, "error">): void {
      const description = `${update.action} the job with the claim ${update.claim}`;
      c.store.submit(description, "consume", { ...CONSUME, updates: [{ ...update, error: "" }] });
    },
    /** Makes a write that completes a job, or is fenced by it. With `version`, it checks the key first. */
    write(id: MessageId, claim: number, completes: boolean, version?: number): void {
      const use = `${completes ? "completing the job with" : "fenced by"} the claim ${claim}`;
      c.store.submit(
        `write${version === undefined ? "" : ` if the key has version ${version}`}, ${use}`,
        "atomic",
        {
          database: "",
          checks: version === undefined ? [] : [{ key: EFFECT.key, version }],
          mutations: [EFFECT],
          claims: [{ queue: QUEUE.queue, id, claim, completes, ...NO_JOB_RESULT }],
        },
      );
    },
    startPurge(tenant: string): void {
      const scope = { ...QUEUE, tenant: encodeTenant(tenant), group: new Uint8Array() };
      c.store.start(`purge tenant "${tenant}"`, "purge", { ...scope, state: "any" });
    },
  };
}

export const STORE_SCENARIOS = [
  scenario("lost-update", {
    nodes: 3,
    description: "of two compare-and-swap operations on the same version, only the first succeeds",
    source: "drafty",
  }, (c) => {
    c.elect(1);
    const x = c.store.atomic('set "x" = "0"', [setMutation("x", "0")]);
    for (const value of ["a", "b"]) {
      c.store.atomic(`set "x" = "${value}" if its version is still ${x}`, [setMutation("x", value)], {
        x,
      });
    }
    c.store.read();
  }),

  scenario("rejected-atomic", {
    nodes: 3,
    description: "a transaction with one rejected mutation changes nothing",
    source: "drafty",
  }, (c) => {
    c.elect(1);
    const sum = setMutation("x", "", {
      kind: "sum",
      encoding: "u64",
      value: Uint8Array.of(1, 0, 0, 0, 0, 0, 0, 0),
    });
    c.store.atomic('atomically set "x" = "text" and add 1 to it', [setMutation("x", "text"), sum]);
    c.store.read();
  }),

  scenario("storage-quota", {
    nodes: 3,
    description: "all nodes enforce the smallest quota among the voters, even while that voter is down",
    source: "etcd's quota-backend-bytes",
    settings: { quotaBytes: [3_000, 2_000, 200] },
  }, (c) => {
    const waitForQuota = (node: number, bytes: number) =>
      c.until(`node ${node} applies a quota of ${bytes} B`, () => c.store.quotaBytes(node) === bytes);
    const expectFull = (at: number) => {
      const put = c.startPut("z", "1", { at });
      c.until("the put gets a response", () => put.response !== undefined);
      const { response } = put;
      const code = typeof response === "object" && response.type === "ErrorResponse" && response.code;
      c.expectEqual("the error of a third key", code, "quotaExceeded");
    };
    c.elect(1);
    waitForQuota(1, 200);
    c.put("x", "1");
    c.put("y", "1");
    expectFull(1);
    c.put("x", "2");
    c.settle();
    c.snapshot(2);
    c.crash(1, 2, 3);
    c.restart(1, 2);
    c.elect(2);
    expectFull(2);
    c.delete("x");
    c.put("w", "1");
    // Node 3 replays the rejected puts with a setting that would allow them.
    c.store.setQuota(3, 4_000);
    waitForQuota(3, 2_000);
    c.put("v", "1");
    c.store.read();
  }),

  scenario("quota-after-resync", {
    nodes: 1,
    description: "a node whose file lists only later members replays the log with the first leader's quota",
    source: "drafty: a replaced node served a write that the others had rejected",
    settings: { spares: 3, quotaBytes: [200, 3_000, 3_000, 3_000] },
  }, (c) => {
    c.elect(1);
    c.put("x", "1");
    c.put("y", "1");
    const put = c.startPut("z", "1", { at: 1 });
    c.until("the put gets a response", () => put.response !== undefined);
    c.expect(
      "the put is rejected",
      typeof put.response === "object" && put.response.type === "ErrorResponse",
    );
    for (const node of [2, 3, 4]) c.members.add(node);
    c.members.untilVoters(1, [1, 2, 3, 4]);
    c.members.remove(1);
    c.members.untilVoters(2, [2, 3, 4]);
    c.settle();
    c.wipe(4);
    const file = initialConfiguration(4);
    c.members.startWith(4, { ...file, members: file.members.slice(1) });
    c.until("node 4 has caught up", () => c.hasCaughtUp(4));
    c.expectEqual("the state of node 4", c.digest(4), c.digest(c.leader));
  }),

  scenario("time-to-live", {
    nodes: 3,
    description: "a key does not expire before its TTL has elapsed",
    source: "drafty",
  }, (c) => {
    c.elect(1);
    c.store.atomic('set "x" = "1" with a TTL of 4 s', [setMutation("x", "1", { ttlMs: 4_000 })]);
    c.advance(3_000);
    c.store.read();
  }),

  scenario("renewed-lease", {
    nodes: 3,
    description: "a lease's TTL counts from its last renewal",
    source: "drafty",
  }, (c) => {
    c.elect(1);
    const lease = c.store.submit("grant a 4 s lease", "grantLease", { ttlMs: 4_000 });
    c.store.atomic(`set "x" = "1" with lease ${lease}`, [setMutation("x", "1", { lease })]);
    c.advance(3_000);
    c.store.submit(`renew lease ${lease} for another 4 s`, "renewLease", { lease });
    c.advance(2_000);
    c.store.read();
  }),

  scenario("deposed-lock-holder", {
    nodes: 3,
    description: "a write that is fenced by a lock is rejected once the lock has a new holder",
    source: "Kleppmann, How to do distributed locking",
  }, (c) => {
    c.elect(1);
    const lock = { database: "", name: new TextEncoder().encode("leader") };
    const join = (ttlMs: number) => {
      const lease = c.store.submit(`grant a lease of ${ttlMs} ms`, "grantLease", { ttlMs });
      const contender = { ...lock, value: new Uint8Array(), lease, wait: true };
      return c.store.submit(`join the lock's queue with lease ${lease}`, "acquireLock", contender);
    };
    const write = (fencingToken: number) =>
      c.store.submit(`set "x" = "${fencingToken}" with fencing token ${fencingToken}`, "atomic", {
        database: "",
        fences: [{ ...lock, fencingToken }],
        checks: [],
        mutations: [setMutation("x", `${fencingToken}`)],
      });
    const first = join(2_000);
    const second = join(60_000);
    write(first);
    c.advance(3_000);
    write(second);
    write(first);
    c.store.read();
  }),

  scenario("queue-controls", {
    nodes: 3,
    description: "a queue keeps the order of a group, its limits and its deduplication ids",
    source: "drafty",
  }, (c) => {
    c.elect(1);
    const { enqueue, claim } = createQueueSteps(c);
    const deduplication = { id: "x", until: "finished" } as const;
    c.advance(1_000); // for the feature level to be raised
    enqueue(
      "enqueue a job with an id, and an urgent one of the same group",
      { group: "a", deduplication },
      { group: "a", priority: 9 },
    );
    claim();
    enqueue("enqueue the same id again, and five other jobs", { deduplication }, {}, {}, {}, {}, {});
    c.store.submit("allow 4 jobs at a time, and 2 starts in 2 s", "configureQueue", {
      ...QUEUE,
      changes: [
        { name: "concurrency", value: 4 },
        { name: "rateMax", value: 2 },
        { name: "rateWindowMs", value: 2_000 },
      ],
    });
    for (let count = 0; count < 4; count++) claim();
  }),

  scenario("queue-tenants", {
    nodes: 3,
    description: "a queue's tenants take turns, and each keeps to its own limit and pause",
    source: "drafty",
  }, (c) => {
    c.elect(1);
    const { enqueue, claim } = createQueueSteps(c);
    const configure = (description: string, tenant: string, ...changes: SettingChange[]) =>
      c.store.submit(description, "configureTenant", { ...QUEUE, tenant: encodeTenant(tenant), changes });
    c.advance(1_000); // for the feature level to be raised
    for (const tenant of ["a", "b"]) {
      enqueue(`enqueue 6 jobs of tenant "${tenant}"`, ...Array(6).fill({ tenant }));
    }
    claim(4);
    configure('allow tenant "a" 3 jobs at a time', "a", { name: "tenantConcurrency", value: 3 });
    configure('pause tenant "b" for 2 s', "b", { name: "pauseMs", value: 2_000 });
    configure('pause tenant "b" for 0.1 s', "b", { name: "pauseMs", value: 100 });
    for (let count = 0; count < 3; count++) claim();
  }),

  scenario("queue-sweeps", {
    nodes: 3,
    description:
      "a small purge does not wait for a large one, and frequent changes of settings reach every group",
    source: "drafty",
  }, (c) => {
    c.elect(1);
    const { enqueue, claim, startPurge } = createQueueSteps(c);
    c.advance(1_000); // for the feature level to be raised
    const crowd = Array.from({ length: 2 * FLOOD_JOBS }, (_, at) => `${at % CROWD_GROUPS}`)
      .map((group) => ({ tenant: "a", group, delayMs: 60_000 }));
    enqueue(`enqueue delayed jobs in ${CROWD_GROUPS} groups of tenant "a"`, ...crowd.slice(FLOOD_JOBS));
    enqueue("enqueue as many again", ...crowd.slice(0, FLOOD_JOBS));
    enqueue('enqueue 2 jobs in one group of tenant "b"', ...Array(2).fill({ tenant: "b", group: "g" }));
    claim();
    c.store.together(() => {
      for (const value of [2, 3, 2]) {
        const changes = [{ name: "groupConcurrency", value }] as const;
        c.store.start(`allow ${value} jobs of a group at a time`, "configureQueue", { ...QUEUE, changes });
      }
      c.store.start("claim a job", "consume", { ...CONSUME, limit: 1 });
    });
    c.advance(100);
    c.store.together(() => ["a", "b"].forEach(startPurge));
    c.advance(100);
  }),

  scenario("queue-debounce", {
    nodes: 3,
    description: "a debounced job that fails is not retried once it has a successor",
    source: "drafty",
  }, (c) => {
    c.elect(1);
    const { enqueue, claimOne, update } = createQueueSteps(c);
    const debounced = { deduplication: { id: "x", until: "started", replace: true } } as const;
    c.advance(1_000); // for the feature level to be raised
    const id = enqueue("enqueue a debounced job", debounced);
    const claim = claimOne(id);
    enqueue("enqueue its successor", debounced);
    update({ action: "fail", id, claim });
  }),

  scenario("queue-outcomes", {
    nodes: 3,
    description: "a lost claim neither fences a write nor completes its job again, and a purge cancels a job",
    source: "drafty",
  }, (c) => {
    c.elect(1);
    const { enqueue, claimOne, write, startPurge } = createQueueSteps(c);
    const [first, second] = OUTCOME_KEYS.map((key) => ({ tenant: "a", outcome: { key, ttlMs: 60_000 } }));
    c.advance(1_000); // for the feature level to be raised
    const id = enqueue("enqueue a job with an outcome", first!);
    const lapsed = claimOne(id, 100);
    c.advance(500);
    write(id, lapsed, false);
    const held = claimOne(id);
    write(id, lapsed, false);
    write(id, held, true);
    write(id, lapsed, true);
    enqueue("enqueue another job with an outcome", second!);
    startPurge("a");
    c.advance(100);
  }),

  scenario("queue-endings", {
    nodes: 3,
    description:
      "a failed check completes no job, a fence ends with the next delivery, and a failure is final",
    source: "drafty",
  }, (c) => {
    c.elect(1);
    const { enqueue, claimOne, update, write } = createQueueSteps(c);
    c.advance(1_000); // for the feature level to be raised
    const id = enqueue("enqueue a job with an outcome", { outcome: { prefix: "outcome/", ttlMs: 60_000 } });
    const lapsed = claimOne(id, 100);
    write(id, lapsed, true, 1);
    c.advance(500);
    update({ action: "release", id, claim: claimOne(id) });
    write(id, lapsed, false);
    update({ action: "failPermanently", id, claim: claimOne(id) });
    update({ action: "acknowledge", id, claim: lapsed });
  }),

  scenario("queue-waits", {
    nodes: 3,
    description:
      "a job that waits for two others starts when both have ended, and a purge leaves no wait behind",
    source: "drafty",
  }, (c) => {
    c.elect(1);
    const { enqueue, claim, claimOne, update, startPurge } = createQueueSteps(c);
    const keys = OUTCOME_KEYS.slice(0, 2);
    const after = { keys, timeoutMs: 60_000 };
    c.advance(1_000); // for the feature level to be raised
    const children = keys.map((key) => {
      const id = enqueue(`enqueue a job with the outcome "${key}"`, { outcome: { key, ttlMs: 60_000 } });
      return { id, claim: claimOne(id) };
    });
    enqueue('enqueue a job that waits for both, and one of tenant "a"', { after }, { after, tenant: "a" });
    startPurge("a");
    update({ action: "failPermanently", ...children[1]! });
    update({ action: "acknowledge", ...children[0]! });
    for (let count = 0; count < 6; count++) claim();
  }),

  scenario("queue-retries", {
    nodes: 3,
    description: "a failed parent that is retried waits for its retried child",
    source: "drafty",
  }, (c) => {
    c.elect(1);
    const { enqueue, claim, claimOne, update } = createQueueSteps(c);
    const key = OUTCOME_KEYS[0]!;
    c.advance(1_000); // for the feature level to be raised
    const child = enqueue(`enqueue a job with the outcome "${key}"`, { outcome: { key, ttlMs: 60_000 } });
    const parent = enqueue("enqueue a job that waits for it", { after: { keys: [key], timeoutMs: 60_000 } });
    for (const id of [child, parent]) update({ action: "failPermanently", id, claim: claimOne(id) });
    const retry = { ...QUEUE, action: "retry", state: "failed", ids: [], limit: 2 } as const;
    c.store.submit("retry both", "changeMessages", retry);
    update({ action: "acknowledge", id: child, claim: claimOne(child) });
    claim();
  }),

  scenario("watch-resumes", {
    nodes: 3,
    description: "a resumed watch starts with the very next change",
    source: "drafty",
  }, (c) => {
    c.elect(1);
    const set = (value: string) => c.store.atomic(`set "x" = "${value}"`, [setMutation("x", value)]);
    const after = set("a");
    set("b");
    const upTo = set("c");
    c.settle();
    c.store.watch({ at: 2, after, upTo });
  }),

  scenario("revision-history", {
    nodes: 3,
    description:
      "each transaction is one whole revision, which can be read and watched until it is compacted",
    source: "etcd's API guarantees",
  }, (c) => {
    const check = (name: string, actual: unknown, expected: unknown) => {
      if (`${actual}` === `${expected}`) return;
      throw new Violation("strict-serializability", `${name} is ${actual}; expected ${expected}`);
    };
    const span = (key: string) => ({ key: new TextEncoder().encode(key) });
    c.elect(1);
    c.store.txn('put "x" and "y", as revision 2', [{ put: span("x") }, { put: span("y") }]);
    c.store.txn('delete "x", as revision 3', [{ deleteRange: span("x") }]);
    c.store.txn('put "z", as revision 4', [{ put: span("z") }]);
    check("the number of keys at revision 2", c.store.readRevision(2).count, 2);
    check("the list of the events' revisions", c.store.watchRevisions({ at: 1 }), [2, 2, 3, 4]);
    c.store.submit("compact the history before revision 3", "compact", { database: "etcd", revision: 3 });
    check("the status of a read at revision 2", c.store.readRevision(2).status, "compacted");
  }),

  ...SERVICE_SCENARIOS,
  ...SLICED_SCENARIOS,

  scenario("watch-on-isolated-node", {
    nodes: 3,
    description: "an isolated node fails existing and new watches instead of reporting no changes",
    source: "drafty: seed 1480010563",
  }, (c) => {
    c.elect(1);
    c.settle();
    const atLeader = c.store.startWatch({ at: 1 });
    const atFollower = c.store.startWatch({ at: 2 });
    const ends = () => [atLeader.endedWith, atFollower.endedWith];
    c.advance(20_000);
    c.expectEqual("the list of watch errors while idle", ends(), [undefined, undefined]);
    c.isolate(1);
    c.elect(3);
    c.advance(11_000);
    c.expectEqual("the list of watch errors after isolating node 1", ends(), ["noLeader", undefined]);
    const late = c.store.startWatch({ at: 1 });
    c.advance(100);
    c.expectEqual("a new watch at node 1", late, { responseCount: 1, endedWith: "noLeader" });
    c.heal();
    c.advance(2_000);
    const again = c.store.startWatch({ at: 1 });
    c.advance(100);
    c.expectEqual("a watch at node 1 after the partition heals", again, {
      responseCount: 1,
      endedWith: undefined,
    });
  }),
];
