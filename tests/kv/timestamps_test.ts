/** What the store does with a timestamp's uncertainty, and with its mark of a resumed cluster. */
import { assert, assertEquals } from "@std/assert";
import {
  ByteReader,
  ByteWriter,
  CONTROL_REPORT_WITH_HOLDS,
  encodeMembership,
  encodeTimestamp,
  ETCD_DATABASE,
  FEATURE_LEVELS,
  KEY_VALUE_PAIR,
  type Mutation,
  NO_CONFIGURATION,
  TENANT_REPORT_WITH_CLAIM,
  type Timestamp,
  type Watch,
  WATCH_EVENTS,
} from "../../packraft/mod.ts";
import { QueueKeys } from "../../src/encodings/mod.ts";
import { Store } from "../../src/kv/mod.ts";
import { RESUME_MARGIN, writeSession } from "../../src/state_machine/mod.ts";
import { bytes, clientId } from "../support/kv/commands.ts";
import { drain } from "../support/kv/history_harness.ts";
import {
  atomic,
  configureQueue,
  encodeStoreCommand,
  encodeStoreQuery,
  mutation,
  putTransaction,
  queueMessage,
} from "../support/kv/store_commands.ts";

const NOON_MS = Date.UTC(2026, 0, 1, 12);
const NO_BYTES = new Uint8Array();
const PUT = encodeStoreCommand("transaction", putTransaction(ETCD_DATABASE, "k"));
/** How far a cluster skips if it is resumed a second after its last entry. */
const SKIPPED = RESUME_MARGIN + 250_000;

function createStore(levels = FEATURE_LEVELS): Store {
  const store = new Store();
  const data = encodeMembership({ ...NO_CONFIGURATION, levels });
  store.apply({ index: 1, term: 1, kind: "configuration", data });
  return store;
}

/** Applies a command, or else a no-op, and returns its version. */
function apply(store: Store, stamp: Partial<Timestamp>, command?: Uint8Array): number {
  const index = store.lastApplied + 1;
  const headers = encodeTimestamp({ timeMs: NOON_MS, passedMs: 0, ...stamp });
  const data = new ByteWriter();
  if (command !== undefined) {
    writeSession(data, { clientId: clientId(index), sequence: 1, acknowledgedUpTo: 0 });
    data.raw(command);
  }
  store.apply({ index, term: 1, kind: command ? "command" : "noop", headers, data: data.finish() });
  return store.versionAt(index);
}

/** Enqueues a job at noon, and returns a function that tells whether it is ready after a later timestamp. */
function enqueue(store: Store, uncertaintyMs: number, due: Partial<Mutation>, group?: string) {
  const message = queueMessage({}, group === undefined ? undefined : { group: bytes(group) });
  const version = apply(store, { uncertaintyMs }, atomic([mutation("enqueue", "q", message, due)]));
  const query = encodeStoreQuery("queueMessage", {
    database: "",
    queue: bytes("q"),
    id: { version, position: 0 },
  });
  return (afterMs: number, passedMs = 0) => {
    apply(store, { timeMs: NOON_MS + afterMs, passedMs });
    const { key } = KEY_VALUE_PAIR.read(new ByteReader([...store.machine.query(query)][0]!));
    return new QueueKeys("", bytes("q")).parseLocation(key)?.section !== "delayed";
  };
}

Deno.test("a delay counts from the latest time that it may be, and includes downtime", () => {
  const isReady = enqueue(createStore(), 2_000, { ttlMs: 5_000 });
  assertEquals([isReady(6_999), isReady(7_000)], [false, true]);
});

Deno.test("after an outage, an idle store reports the later end of a timed pause", () => {
  const store = createStore();
  for (const tenant of ["", "acme"]) apply(store, {}, configureQueue("q", { pauseMs: 60_000 }, tenant));
  const { digest } = store.machine;
  apply(store, { timeMs: NOON_MS + 3_610_000, passedMs: 10_000 }); // an hour without a leader

  const queue = { database: "", queue: bytes("q") };
  const [, controls] = store.machine.query(encodeStoreQuery("queueStats", queue));
  const [tenant] = store.machine.query(encodeStoreQuery("tenantStats", { ...queue, tenant: bytes("acme") }));
  assertEquals(
    [
      CONTROL_REPORT_WITH_HOLDS.read(new ByteReader(controls!)).pausedUntilMs,
      TENANT_REPORT_WITH_CLAIM.read(new ByteReader(tenant!)).pausedUntilMs,
      store.machine.digest,
    ],
    [NOON_MS + 3_660_000, NOON_MS + 3_660_000, digest],
  );
});

Deno.test("a delay that is shorter than the clocks' difference follows elapsed time", () => {
  const isReady = enqueue(createStore(), 600_000, { ttlMs: 5_000 });
  assertEquals([isReady(600_000, 4_999), isReady(600_000, 1)], [false, true]);
});

Deno.test("a job that has yet to join its group follows the wall clock, which orders such jobs", () => {
  const isReady = enqueue(createStore(), 600_000, { ttlMs: 5_000 }, "group");
  assertEquals([isReady(604_999, 604_999), isReady(605_000)], [false, true]);
});

Deno.test("uncertainty moves neither a due time, nor a delay at an earlier feature level", () => {
  const isDue = enqueue(createStore(), 2_000, { expiresAtMs: NOON_MS + 5_000 });
  const isReady = enqueue(createStore(["0.2.0"]), 2_000, { ttlMs: 5_000 });
  assertEquals([isDue(4_999), isDue(5_000), isReady(4_999), isReady(5_000)], [false, true, false, true]);
});

function resume(store: Store): number {
  return apply(store, { timeMs: NOON_MS + 400, uncertaintyMs: 600, isResumed: true });
}

/** Starts a watch, and returns a function that takes what it has been woken for. */
function watch(store: Store, start: Partial<Watch>): () => (number | "compacted")[] {
  const fields = { database: ETCD_DATABASE, keys: [], ranges: [], afterVersion: 0, ...start };
  let isAwake = false;
  const subscription = store.machine.subscribe(encodeStoreQuery("watch", fields), () => isAwake = true);
  const take = () =>
    drain(subscription).map((record) => WATCH_EVENTS.read(new ByteReader(record)))
      .flatMap<number | "compacted">(({ compactedVersion, changes, version }) =>
        compactedVersion > 0 ? "compacted" : changes.map(() => version)
      );
  const first = take();
  return () => [...first, ...isAwake ? take() : []];
}

Deno.test("a resumed store skips versions and revisions by its age, and keeps its history", () => {
  const store = createStore();
  const versions = [apply(store, {}, PUT), apply(store, {}, PUT), resume(store), apply(store, {}, PUT)];
  assertEquals(versions, [2, 3, 4 + SKIPPED, 5 + SKIPPED]);
  apply(store, { passedMs: 600_000 });
  const restored = new Store();
  restored.restore([...store.snapshotPages()]);
  assertEquals(restored.digest, store.digest);
  const history = restored.machine.histories.get(ETCD_DATABASE)!;
  assertEquals([history.revision, history.checkRevision(2)], [4 + SKIPPED, undefined]);
  assertEquals(history.get(bytes("k"), history.log.positionAfter("revision", 2))?.version, 2);
  apply(restored, { passedMs: 86_400_000 });
  assertEquals(watch(restored, { minRevision: 50 })(), ["compacted"], "even after older changes are trimmed");
});

Deno.test("a resumed store skips nothing at an earlier feature level", () => {
  assertEquals(resume(createStore(["0.2.0"])), 2);
});

Deno.test("a watch that has seen lost writes is compacted, even if it started before the skip", () => {
  const lost = [{ afterVersion: 50 }, { afterVersion: 50, previous: true }, { minRevision: 50 }];
  for (const viaSnapshot of [false, true]) {
    const [store, peer] = [createStore(), createStore()];
    for (const each of [store, peer]) apply(each, {}, PUT);
    const waiting = lost.map((start) => watch(store, start));
    const fields = { database: ETCD_DATABASE, from: NO_BYTES, before: NO_BYTES, includePrevious: false };
    const cursor = store.machine.watchHistory({ ...fields, afterRevision: 50 }, () => {});
    assertEquals(cursor.peek(), "idle");
    resume(viaSnapshot ? peer : store);
    if (viaSnapshot) store.restore([...peer.snapshotPages()]);
    const takes = [...waiting, ...lost.map((start) => watch(store, start))];
    assertEquals([cursor.peek(), ...takes.flatMap((take) => take())], Array(7).fill("compacted"));
  }
});

Deno.test("a watch that has seen no lost write continues across the skip", () => {
  const store = createStore();
  const afterVersion = apply(store, {}, PUT);
  const starts = [{ afterVersion }, { afterVersion, previous: true }, { minRevision: 3 }];
  const takes = starts.map((start) => watch(store, start));
  resume(store);
  takes.push(...[...starts, { minRevision: 2 + SKIPPED }].map((start) => watch(store, start)));
  const version = apply(store, {}, PUT);
  assert(version > SKIPPED);
  assertEquals(takes.map((take) => take()), Array(7).fill([version]));
});

Deno.test("a lost revision or version cannot be read, while those before it can", () => {
  const store = createStore();
  const version = apply(store, {}, PUT);
  resume(store);
  apply(store, {}, PUT);
  const restored = new Store();
  restored.restore([...store.snapshotPages()]);
  for (const { machine } of [store, restored]) {
    const history = machine.histories.get(ETCD_DATABASE)!;
    const problems = [2, 3, 50, 2 + SKIPPED].map((revision) => history.checkRevision(revision));
    assertEquals(problems, [undefined, "compacted", "compacted", undefined]);
    assertEquals([version, version + 1].map((each) => history.findRevision(each)), [2 + SKIPPED, 0]);
  }
});

Deno.test("skipped revisions do not count towards maxRevisions", () => {
  const store = createStore();
  for (let count = 0; count < 3; count++) apply(store, {}, PUT);
  const history = store.machine.histories.get(ETCD_DATABASE)!;
  history.retention = { ...history.retention, maxRevisions: 3 };
  resume(store);
  apply(store, { passedMs: 5_000 });
  assertEquals(history.compactedRevision, 0);
  apply(store, {}, PUT);
  assertEquals(history.compactedRevision, 2);
});

Deno.test("a resume from older data gets past the skips of the resumes that it loses", () => {
  const [moved, old] = [createStore(), createStore()];
  for (const store of [moved, old]) apply(store, {}, PUT);
  const resumeAt = (store: Store, minutes: number) =>
    apply(store, { timeMs: NOON_MS + minutes * 60_000, isResumed: true });
  for (const minutes of [10, 20]) {
    apply(moved, { timeMs: NOON_MS + (minutes - 1) * 60_000 }, PUT);
    resumeAt(moved, minutes);
  }
  assert(resumeAt(old, 21) > apply(moved, {}, PUT));
});
