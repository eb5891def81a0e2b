/** Tests that a watch delivers each change exactly once and in order across node failures. */
import { assertEquals, assertRejects } from "@std/assert";
import fc from "../../support/fast_check.ts";
import { NO_REVISIONS, type Watch, type WatchEvents } from "../../../packraft/mod.ts";
import { CompactedError, TimeoutError, Watcher } from "../../../src/client/mod.ts";
import type { WatchResponse } from "../../../src/calls/store_calls.ts";
import { ResumableWatch, type WatchSource } from "../../../src/client/store/watch.ts";
import { FakeTime } from "../../support/client/fake_time.ts";
import { goldenFile } from "../../support/golden.ts";
import expected from "./testdata/watch.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const WATCH: Watch = { database: "", keys: [], ranges: [], afterVersion: 0 };
const NO_BYTES = new Uint8Array();

/** Runs timers immediately. */
class InstantTime extends FakeTime {
  override after(_delayMs: number, run: () => void): () => void {
    queueMicrotask(run);
    return () => {};
  }
}

/** Creates `count` changes to the keys [version, 0], [version, 1] and so on. */
function createChanges(version: number, count: number): WatchEvents["changes"] {
  return Array.from({ length: count }, (_, i) => {
    return {
      kind: "set",
      key: Uint8Array.of(version, i),
      value: NO_BYTES,
      encoding: "bytes",
      ...NO_REVISIONS,
    };
  });
}

interface ConnectionPlan {
  /** How many versions the node lags behind the requested one. */
  readonly lag: number;
  /** Changes per chunk. */
  readonly chunkSize: number;
  /** Chunks sent before the connection breaks. */
  readonly chunks: number;
}

/** Each subscription follows the next plan. Once the plans run out, the connection is stable. */
function createSource(log: readonly number[], plans: readonly ConnectionPlan[]): WatchSource {
  let plan = 0;
  return {
    platform: new InstantTime(),
    serverCount: 3,
    client: { holdWrites: () => () => {} },
    query: () => Promise.reject(new Error("these watches need no history")),
    // The log is written after the watch starts.
    version: () => Promise.resolve(plan === 0 ? 1 : log.length),
    async *subscribe({ afterVersion }, options): AsyncGenerator<WatchResponse, void> {
      const { lag, chunkSize, chunks } = plans[plan++] ?? { lag: 0, chunkSize: 100, chunks: Infinity };
      let left = chunks;
      for (let version = Math.max(1, afterVersion - lag + 1); version <= log.length; version++) {
        const changes = createChanges(version, log[version - 1] ?? 0);
        for (let at = 0; at === 0 || at < changes.length; at += chunkSize) {
          if (left-- === 0) throw new TimeoutError("connection lost");
          const end = at + chunkSize;
          const more = end < changes.length;
          const chunk = { version, changes: changes.slice(at, end), more, compactedVersion: 0 };
          yield { events: [chunk], progressVersion: more ? 0 : version };
        }
      }
      // An idle node keeps the subscription open.
      if (!options?.signal?.aborted) {
        await new Promise((resolve) => options?.signal?.addEventListener("abort", resolve));
      }
    },
  };
}

Deno.test("each change is delivered once and in order despite failing and lagging nodes", async () => {
  const plan = fc.record({ lag: fc.nat(3), chunkSize: fc.integer({ min: 1, max: 4 }), chunks: fc.nat(6) });
  const log = fc.array(fc.nat(7), { minLength: 2, maxLength: 12 });
  await fc.assert(fc.property(log, fc.array(plan, { maxLength: 12 }), async (log, plans) => {
    const expectedKeys = log.flatMap((count, i) =>
      i === 0 ? [] : createChanges(i + 1, count).map(({ key }) => key.join())
    );
    const received: string[] = [];
    const watch = new Watcher(new ResumableWatch(createSource(log, plans), WATCH));
    for await (const { key } of expectedKeys.length === 0 ? [] : watch) {
      received.push(key.join());
      if (received.length === expectedKeys.length) break;
    }
    assertEquals(received, expectedKeys);
  }));
});

Deno.test("resumeAfter advances to a version only after all its changes are consumed", async () => {
  const nodes = createSource([0, 2, 1], []);
  const watch = new Watcher(new ResumableWatch(nodes, { ...WATCH, afterVersion: 1 }));
  const resumable: string[] = [];
  for await (const { key } of watch) {
    resumable.push(`${key.join()} ${watch.resumeAfter.slice(12, 16)}`);
    if (resumable.length === 3) break;
  }
  assertEquals(resumable, ["2,0 0001", "2,1 0001", "3,0 0002"]);
});

Deno.test("resumeAfter never covers an undelivered change", async () => {
  const watch = new Watcher(new ResumableWatch(createSource([0, 1], []), { ...WATCH, afterVersion: 1 }));
  let delivered = false;
  void watch[Symbol.asyncIterator]().next().then(() => delivered = true);
  while (!delivered) {
    assertEquals(watch.resumeAfter.slice(12, 16), "0001");
    await Promise.resolve();
  }
});

Deno.test("resumeAfter is valid from a new watch's first change and advances while idle", async () => {
  const controller = new AbortController();
  const watch = new Watcher(new ResumableWatch(createSource([0, 2], []), WATCH, controller.signal));
  let count = 0;
  for await (const _change of watch) {
    count++;
    controller.abort();
  }
  assertEquals([count, watch.resumeAfter.slice(12, 16)], [1, "0001"]);

  const idleController = new AbortController();
  const quiet: WatchSource = {
    ...createSource([], []),
    async *subscribe() {
      yield { events: [], progressVersion: 9 };
      idleController.abort();
    },
  };
  const waiting = new Watcher(new ResumableWatch(quiet, WATCH, idleController.signal));
  assertEquals([await Array.fromAsync(waiting), waiting.resumeAfter.slice(12, 16)], [[], "0009"]);
});

Deno.test("a watch throws CompactedError for compacted history, and stops without an error on abort", async () => {
  const compacted: WatchSource = {
    ...createSource([], []),
    async *subscribe() {
      yield { events: [{ version: 9, changes: [], more: false, compactedVersion: 9 }], progressVersion: 9 };
    },
  };
  const error = await assertRejects(
    () => new ResumableWatch(compacted, WATCH).iterate().next(),
    CompactedError,
  );
  golden("compacted", error.message);
  assertEquals(error.version, "00000000000000090000");
  const ended = new ResumableWatch(compacted, WATCH, AbortSignal.abort());
  assertEquals(await ended.iterate().next(), { done: true, value: undefined });
});

Deno.test("a watch rejects a future version but waits for a lagging node", async () => {
  const watchAfter = (afterVersion: number) => {
    const nodes: WatchSource = {
      ...createSource([], []),
      version: () => Promise.resolve(7),
      async *subscribe() {
        yield { events: [], progressVersion: 5 };
        yield {
          events: [{ version: 9, changes: createChanges(9, 1), more: false, compactedVersion: 0 }],
          progressVersion: 9,
        };
      },
    };
    return new ResumableWatch(nodes, { ...WATCH, afterVersion }).iterate().next();
  };
  assertEquals((await watchAfter(7)).value?.version, 9);
  golden("future-version", (await assertRejects(() => watchAfter(8), CompactedError)).message);
});

Deno.test("a second iterator resumes where the first stopped, even within an atomic write", async () => {
  const watch = new Watcher(new ResumableWatch(createSource([0, 3, 1], []), { ...WATCH, afterVersion: 1 }));
  const received: string[] = [];
  for (const count of [1, 2, 4]) {
    for await (const { key } of watch) if (received.push(key.join()) === count || key[0] === 3) break;
    if (received.at(-1) === "3,0") break;
  }
  assertEquals(received, ["2,0", "2,1", "2,2", "3,0"]);
});

Deno.test("concurrent iterators deliver each change exactly once in total", async () => {
  const controller = new AbortController();
  const watch = new Watcher(
    new ResumableWatch(createSource([0, 5, 5, 5], []), { ...WATCH, afterVersion: 1 }, controller.signal),
  );
  const received: string[] = [];
  const work = async () => {
    for await (const { key } of watch) {
      received.push(key.join());
      if (key.join() === "4,4") controller.abort();
    }
  };
  await Promise.all([work(), work()]);
  assertEquals([received.length, new Set(received).size], [15, 15]);
});

Deno.test("an idle iterator skips the changes that another has consumed", async () => {
  const watch = new Watcher(
    new ResumableWatch(createSource([0, 1, 1, 1, 1], []), { ...WATCH, afterVersion: 1 }),
  );
  const idle = watch[Symbol.asyncIterator]();
  assertEquals((await idle.next()).value?.key[0], 2);
  for await (const { key } of watch) if (key[0] === 4) break;
  const { resumeAfter } = watch;
  assertEquals((await idle.next()).value?.key[0], 5);
  assertEquals(watch.resumeAfter >= resumeAfter, true);
  await idle.return();
});
