/**
 * A watch through nodes that come and go: every change once, in order.
 */
import { assertEquals, assertRejects } from "@std/assert";
import fc from "../../../tools/fast_check.ts";
import type { News, Watch } from "../../../packraft/mod.ts";
import { CompactedError, TimeoutError, Watcher } from "../../../src/client/mod.ts";
import type { Told } from "../../../src/client/store/calls.ts";
import { type NewsSource, NewsWalk } from "../../../src/client/store/watch.ts";
import { FakeTime } from "../fake_time.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/watch.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const WATCH: Watch = { space: "", keys: [], ranges: [], afterVersion: 0 };
const NO_BYTES = new Uint8Array();

/** Pauses take no time here. */
class Hurry extends FakeTime {
  override after(_delayMs: number, run: () => void): () => void {
    queueMicrotask(run);
    return () => {};
  }
}

/** What an entry of this version did: so many changes, the first of them to the key [version, 0]. */
function changesOf(version: number, count: number): News["changes"] {
  return Array.from({ length: count }, (_, i) => {
    return { kind: "set", key: Uint8Array.of(version, i), value: NO_BYTES, encoding: "bytes" };
  });
}

interface Visit {
  /** How far the node lags behind what it is asked for. */
  readonly lag: number;
  /** Changes in a piece. */
  readonly pieceSize: number;
  /** After so many pieces the connection breaks. */
  readonly pieces: number;
}

/** Nodes that are visited one after the other; the last one stays. */
function nodesWith(log: readonly number[], visits: readonly Visit[]): NewsSource {
  let visit = 0;
  return {
    platform: new Hurry(),
    serverCount: 3,
    client: { holdWrites: () => () => {} },
    // The log is written after the watch has begun.
    version: () => Promise.resolve(visit === 0 ? 1 : log.length),
    async *news({ afterVersion }, options): AsyncGenerator<Told, void> {
      const { lag, pieceSize, pieces } = visits[visit++] ?? { lag: 0, pieceSize: 100, pieces: Infinity };
      let left = pieces;
      for (let version = Math.max(1, afterVersion - lag + 1); version <= log.length; version++) {
        const changes = changesOf(version, log[version - 1] ?? 0);
        for (let at = 0; at === 0 || at < changes.length; at += pieceSize) {
          if (left-- === 0) throw new TimeoutError("it went away");
          const end = at + pieceSize;
          const more = end < changes.length;
          const piece = { version, changes: changes.slice(at, end), more, goneUpTo: 0 };
          yield { news: [piece], toldUpTo: more ? 0 : version };
        }
      }
      // An idle node keeps the subscription open.
      if (!options?.signal?.aborted) {
        await new Promise((resolve) => options?.signal?.addEventListener("abort", resolve));
      }
    },
  };
}

Deno.test("each change is told once and in order, however often nodes go away or lag behind", async () => {
  const visit = fc.record({ lag: fc.nat(3), pieceSize: fc.integer({ min: 1, max: 4 }), pieces: fc.nat(6) });
  const log = fc.array(fc.nat(7), { minLength: 2, maxLength: 12 });
  await fc.assert(fc.asyncProperty(log, fc.array(visit, { maxLength: 12 }), async (log, visits) => {
    const due = log.flatMap((count, i) =>
      i === 0 ? [] : changesOf(i + 1, count).map(({ key }) => key.join())
    );
    const told: string[] = [];
    const watch = new Watcher(new NewsWalk(nodesWith(log, visits), WATCH));
    for await (const { key } of due.length === 0 ? [] : watch) {
      told.push(key.join());
      if (told.length === due.length) break;
    }
    assertEquals(told, due);
  }));
});

Deno.test("a watch can be resumed where it stopped: the version counts when all of its changes were walked", async () => {
  const nodes = nodesWith([0, 2, 1], []);
  const watch = new Watcher(new NewsWalk(nodes, { ...WATCH, afterVersion: 1 }));
  const resumable: string[] = [];
  for await (const { key } of watch) {
    resumable.push(`${key.join()} ${watch.resumeAfter.slice(12, 16)}`);
    if (resumable.length === 3) break;
  }
  assertEquals(resumable, ["2,0 0001", "2,1 0001", "3,0 0002"]);
});

Deno.test("resumeAfter never covers a change that is on its way to the loop", async () => {
  const watch = new Watcher(new NewsWalk(nodesWith([0, 1], []), { ...WATCH, afterVersion: 1 }));
  let isTold = false;
  void watch[Symbol.asyncIterator]().next().then(() => isTold = true);
  while (!isTold) {
    assertEquals(watch.resumeAfter.slice(12, 16), "0001");
    await Promise.resolve();
  }
});

Deno.test("a watch that begins now can be resumed from its first change on, and moves on while it is quiet", async () => {
  const asked = new AbortController();
  const watch = new Watcher(new NewsWalk(nodesWith([0, 2], []), WATCH, asked.signal));
  let count = 0;
  for await (const _change of watch) {
    count++;
    asked.abort();
  }
  assertEquals([count, watch.resumeAfter.slice(12, 16)], [1, "0001"]);

  const enough = new AbortController();
  const quiet: NewsSource = {
    ...nodesWith([], []),
    async *news() {
      yield { news: [], toldUpTo: 9 };
      enough.abort();
    },
  };
  const waiting = new Watcher(new NewsWalk(quiet, WATCH, enough.signal));
  assertEquals([await Array.fromAsync(waiting), waiting.resumeAfter.slice(12, 16)], [[], "0009"]);
});

Deno.test("a watch says when what comes next is not kept any more, and ends quietly with its signal", async () => {
  const gone: NewsSource = {
    ...nodesWith([], []),
    async *news() {
      yield { news: [{ version: 9, changes: [], more: false, goneUpTo: 9 }], toldUpTo: 9 };
    },
  };
  const error = await assertRejects(() => new NewsWalk(gone, WATCH).walk().next(), CompactedError);
  golden("compacted", error.message);
  assertEquals(error.version, "00000000000000090000");
  const ended = new NewsWalk(gone, WATCH, AbortSignal.abort());
  assertEquals(await ended.walk().next(), { done: true, value: undefined });
});

Deno.test("a watch after a version that the cluster has not reached says so; a node that lags is waited for", async () => {
  const walkAfter = (afterVersion: number) => {
    const nodes: NewsSource = {
      ...nodesWith([], []),
      version: () => Promise.resolve(7),
      async *news() {
        yield { news: [], toldUpTo: 5 };
        yield { news: [{ version: 9, changes: changesOf(9, 1), more: false, goneUpTo: 0 }], toldUpTo: 9 };
      },
    };
    return new NewsWalk(nodes, { ...WATCH, afterVersion }).walk().next();
  };
  assertEquals((await walkAfter(7)).value?.version, 9);
  golden("future-version", (await assertRejects(() => walkAfter(8), CompactedError)).message);
});

Deno.test("a second loop over a watch goes on in the middle of a write, where the first one was left", async () => {
  const watch = new Watcher(new NewsWalk(nodesWith([0, 3, 1], []), { ...WATCH, afterVersion: 1 }));
  const told: string[] = [];
  for (const count of [1, 2, 4]) {
    for await (const { key } of watch) if (told.push(key.join()) === count || key[0] === 3) break;
    if (told.at(-1) === "3,0") break;
  }
  assertEquals(told, ["2,0", "2,1", "2,2", "3,0"]);
});

Deno.test("two loops over one watch get each change once between them", async () => {
  const over = new AbortController();
  const watch = new Watcher(
    new NewsWalk(nodesWith([0, 5, 5, 5], []), { ...WATCH, afterVersion: 1 }, over.signal),
  );
  const told: string[] = [];
  const work = async () => {
    for await (const { key } of watch) {
      told.push(key.join());
      if (key.join() === "4,4") over.abort();
    }
  };
  await Promise.all([work(), work()]);
  assertEquals([told.length, new Set(told).size], [15, 15]);
});

Deno.test("a loop that has rested does not tell again what another loop has got meanwhile", async () => {
  const watch = new Watcher(new NewsWalk(nodesWith([0, 1, 1, 1, 1], []), { ...WATCH, afterVersion: 1 }));
  const resting = watch[Symbol.asyncIterator]();
  assertEquals((await resting.next()).value?.key[0], 2);
  for await (const { key } of watch) if (key[0] === 4) break;
  const { resumeAfter } = watch;
  assertEquals((await resting.next()).value?.key[0], 5);
  assertEquals(watch.resumeAfter >= resumeAfter, true);
  await resting.return();
});
