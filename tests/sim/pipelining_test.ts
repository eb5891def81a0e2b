/** Concurrent writes of the real client share their round trips, and a purge keeps its place among them. */
import { assertEquals, assertGreater, assertLess, assertLessOrEqual } from "@std/assert";
import { FEATURE_LEVELS, STORE_COMMANDS } from "../../packraft/mod.ts";
import { addressAt } from "../../sim/bootstrap.ts";
import { SETTINGS } from "../../sim/dsl/scenario.ts";
import type { Mutant } from "../../sim/mutant.ts";
import { advanceAsync, prepareRun } from "../../sim/run.ts";
import { VirtualClientPlatform } from "../../sim/workload/library_platform.ts";
import type { World } from "../../sim/world.ts";
import { Kv } from "../../src/client/deno_kv/kv.ts";
import { Client, pause, RpcCalls, RpcClient } from "../../src/client/mod.ts";
import { QUEUE_STATES } from "../../src/encodings/mod.ts";
import { Store } from "../../src/kv/mod.ts";
import { LoggedCommand } from "../../src/state_machine/mod.ts";
import { slowTest } from "../support/slow.ts";

const ROUND_TRIP_MS = 50;
const CALL_COUNT = 200;
const MAX_ROUND_TRIPS = 5;
const NO_JOB = "0".repeat(19) + "1";

/** A cluster, and a process with clients. */
class Run {
  readonly world: World;
  readonly platform: VirtualClientPlatform;

  /** @param featureLevel the highest that the nodes support */
  constructor(nodes: number, featureLevel = FEATURE_LEVELS.length, mutant?: Mutant) {
    const network = { ...SETTINGS.network, minDelayMs: ROUND_TRIP_MS / 2 };
    const { world } = prepareRun({
      seed: 1,
      ...mutant && { mutant },
      override: { ...SETTINGS, nodes, network },
      onCreate: ({ hosts }) => {
        for (const host of hosts) host.levels = FEATURE_LEVELS.slice(0, featureLevel);
        for (const { wallClock } of hosts) wallClock.synchronize();
      },
    });
    // The model of the store lacks some of these commands, so it is not told their results.
    const applied = world.checker.store.applied.bind(world.checker.store);
    world.checker.store.applied = (entry, _result, version) => applied(entry, undefined, version);
    world.advance(3_000);
    assertEquals(world.checker.featureLevel, featureLevel);
    this.world = world;
    this.platform = new VirtualClientPlatform(world.process("application"));
  }

  connect(timeoutMs = 30_000) {
    const { platform, world } = this;
    const servers = world.hosts.map(({ port }) => ({ host: "sim", port: addressAt(port).clientPort }));
    const calls = new RpcCalls(new RpcClient({ servers, platform, timeoutMs }), platform);
    const client = new Client(calls);
    const queue = client.queue("jobs");
    const { admin, history } = client;
    const kv = new Kv(calls, "deno");
    return { client, admin, history, queue, tenant: queue.tenant("acme"), kv };
  }

  /** Advances the world until `work` has settled. */
  async finish<T>(work: Promise<T>): Promise<T> {
    const { platform, world } = this;
    let isDone = false;
    work.catch(() => {}).finally(() => isDone = true);
    for (const untilMs = world.queue.nowMs + 120_000; !isDone;) {
      assertLess(world.queue.nowMs, untilMs, "the calls hang");
      platform.hasPendingEvents = true;
      await advanceAsync(world, [{ platform, counts: { ok: 0, unknown: 0 } }], 5, () => isDone);
    }
    return await work;
  }
}

type Handles = ReturnType<Run["connect"]>;
type Write = (handles: Handles, n: number) => Promise<unknown>;

function listJobSetWrites(name: "queue" | "tenant"): Record<string, Write> {
  const purges = [undefined, ...QUEUE_STATES].map((state): [string, Write] => [
    `${name}.purge ${state ?? "all"}`,
    (handles, n) => handles[name].purge({ ...state && { state }, ...n % 2 === 1 && { group: `${n}` } }),
  ]);
  return {
    ...Object.fromEntries(purges),
    [`${name}.configure`]: (handles, n) => handles[name].configure({ concurrency: n + 1 }),
    [`${name}.pause`]: (handles, n) => handles[name].pause(n % 2 ? { forMs: 1 } : {}),
    [`${name}.resume`]: (handles) => handles[name].resume(),
    [`${name}.retryAll`]: (handles) => handles[name].retryAll(),
  };
}

/** The public methods that are one write. A name may go on after the method's. */
const WRITES: Record<string, Write> = {
  "client.put": ({ client }, n) => client.put(`key/${n}`, "value"),
  "client.put with options": ({ client }, n) =>
    client.put(`key/${n}`, "value", { ifVersion: null, ttlMs: 1 }),
  "client.touch": ({ client }, n) => client.touch(`key/${n}`, { ttlMs: 60_000 }),
  "client.delete": ({ client }, n) => client.delete(`key/${n}`),
  "client.deleteRange": ({ client }, n) => client.deleteRange({ prefix: `key/${n}` }),
  "client.increment": ({ client }) => client.increment("counter"),
  "client.atomic": ({ client }, n) => client.atomic().set(`key/${n}`, "value").commit(),
  "client.dropDatabase": ({ client }, n) => client.dropDatabase(`db-${n}`),
  "client.lease and revoke": ({ client }) => client.lease().then((lease) => lease.revoke()),
  "admin.recordBackup": ({ admin }) => admin.recordBackup(),
  "admin.revokeLease": ({ admin }, n) => admin.revokeLease(n + 1),
  "history.enable": ({ client }) => client.database("audit").history.enable(),
  "history.compact": ({ client }) => client.database("audit").history.compact(1).catch(() => {}),
  "history.disable": ({ client }) => client.database("audit").history.disable(),
  "queue.enqueue": ({ queue }, n) => queue.enqueue(n, { tenant: "acme" }),
  "queue.update": ({ queue }, n) => queue.update(NO_JOB, n),
  "queue.cancel": ({ queue }) => queue.cancel(NO_JOB),
  "queue.retry": ({ queue }) => queue.retry(NO_JOB),
  ...listJobSetWrites("tenant"),
  ...listJobSetWrites("queue"),
  "kv.set": ({ kv }, n) => kv.set([n], "value"),
  "kv.delete": ({ kv }, n) => kv.delete([n]),
  "kv.enqueue": ({ kv }, n) => kv.enqueue(n),
  "kv.atomic": ({ kv }, n) => kv.atomic().sum([n], 1n).commit(),
};

/** The other methods: they only read, or their writes depend on a response. */
const OTHERS: Record<keyof Handles, string> = {
  client: "close count database databases elect get getMany getOutcomes getRanges list lock lockHolder " +
    "observe queue tryLock update waitForOutcome watch",
  admin: "backup leases locks queues",
  history: "changes status",
  queue: "find get groups list listen settings stats tenant tenants",
  tenant: "find groups list settings stats",
  kv: "close commitVersionstamp get getMany list listenQueue watch",
};

function listMethods(object: object): string[] {
  const prototype = Object.getPrototypeOf(object);
  if (prototype === Object.prototype) return [];
  const own = Object.entries(Object.getOwnPropertyDescriptors(prototype))
    .filter(([name, { value }]) => typeof value === "function" && name !== "constructor");
  return [...own.map(([name]) => name), ...listMethods(prototype)];
}

Deno.test("each public method is listed as one write, or as something else", () => {
  const handles = new Run(1).connect();
  const listed = [
    ...Object.keys(WRITES).map((name) => name.split(" ")[0]),
    ...Object.entries(OTHERS).flatMap(([owner, names]) => names.split(" ").map((name) => `${owner}.${name}`)),
  ];
  const methods = Object.entries(handles).flatMap(([owner, handle]) =>
    listMethods(handle).map((name) => `${owner}.${name}`)
  );
  assertEquals(new Set(listed), new Set(methods));
});

slowTest(
  `${CALL_COUNT} concurrent calls of each write, and a put behind them, take a few round trips`,
  async () => {
    const run = new Run(1);
    const slow: string[] = [];
    for (const [name, write] of Object.entries(WRITES)) {
      const handles = run.connect();
      for (const state of ["fresh", "connected"]) {
        const startMs = run.world.queue.nowMs;
        const calls = Array.from({ length: CALL_COUNT }, (_, n) => write(handles, n));
        await run.finish(Promise.all([...calls, handles.client.put("behind", "value")]));
        const roundTrips = Math.round((run.world.queue.nowMs - startMs) / ROUND_TRIP_MS);
        if (roundTrips > MAX_ROUND_TRIPS) {
          slow.push(
            `${name} on a ${state} client: ${roundTrips} round trips`,
          );
        }
      }
      await run.finish(handles.client.close());
    }
    assertEquals(slow, []);
  },
);

const DUE_COUNT = 15_000;
const SUCCESSOR_COUNT = 50;
/** Less than the purge takes, so its successors must not count that time. */
const SHORT_TIMEOUT_MS = 500;

/**
 * Purges the ready jobs just after thousands have fallen due, and enqueues more behind the purge.
 *
 * @param disturb is called when the purge is sent
 */
async function purgeDueJobs(run: Run, timeoutMs: number, disturb = () => {}) {
  const { world, platform } = run;
  const { client, queue } = run.connect(timeoutMs);
  await run.finish(client.put("leader", "found"));
  const dueAtMs = world.queue.nowMs + ROUND_TRIP_MS + 1_000;
  await run.finish(Promise.all(Array.from({ length: DUE_COUNT / 1_000 }, () => {
    const transaction = client.atomic();
    for (let n = 0; n < 1_000; n++) transaction.enqueue(queue, n, { delayMs: 1_000 });
    return transaction.commit();
  })));
  await run.finish(pause(platform, dueAtMs - world.queue.nowMs));
  const firstIndex = world.checker.committedUpTo + 1;
  const purge = queue.purge({ state: "ready" });
  const successors = Array.from({ length: SUCCESSOR_COUNT }, (_, n) => queue.enqueue(n));
  disturb();
  await run.finish(Promise.all(successors));
  const waitMs = world.queue.nowMs - dueAtMs;
  const logged = { purges: 0, successors: 0 };
  for (let index = firstIndex; index <= world.checker.committedUpTo; index++) {
    const entry = world.checker.appliedAt(index);
    const opcode = entry?.kind === "command" ? new LoggedCommand(entry).command[1] : undefined;
    if (opcode === STORE_COMMANDS.purge.number) logged.purges++;
    if (opcode === STORE_COMMANDS.atomic.number) logged.successors++;
  }
  const purgedCount = await run.finish(purge);
  const { ready, delayed } = await run.finish(queue.stats());
  await run.finish(client.close());
  return { counts: { purged: purgedCount, left: ready + delayed }, logged, waitMs };
}

const IN_ORDER = { purged: DUE_COUNT, left: SUCCESSOR_COUNT };

slowTest("the writes behind a purge that is put off wait for it", async () => {
  const { counts, logged, waitMs } = await purgeDueJobs(new Run(3), SHORT_TIMEOUT_MS);
  assertEquals(counts, IN_ORDER);
  assertGreater(logged.purges, 4);
  assertGreater(waitMs, SHORT_TIMEOUT_MS);
  assertLessOrEqual(logged.successors, 2 * SUCCESSOR_COUNT);
});

slowTest("a purge that is put off keeps its place when the leader dies", async () => {
  const run = new Run(3);
  const { world } = run;
  const killLeader = () => world.queue.after(4 * ROUND_TRIP_MS, () => world.host(world.leader()).kill());
  assertEquals((await purgeDueJobs(run, 30_000, killLeader)).counts, IN_ORDER);
});

slowTest("a purge deletes the jobs behind it if the store refuses it instead of putting it off", async () => {
  const createStore = () => {
    const store = new Store();
    store.nativeRequests!.isPutOff = () => false;
    return store;
  };
  const mutant = { name: "purge-refused", summary: "", origin: "", hooks: () => ({ createStore }) };
  const { counts } = await purgeDueJobs(new Run(1, FEATURE_LEVELS.length, mutant), 30_000);
  assertEquals(counts, { purged: DUE_COUNT + SUCCESSOR_COUNT, left: 0 });
});
