/** Long polls. `tests/api/json/queues_test.ts` runs them against a node. */
import { assertEquals } from "@std/assert";
import type { ClaimUpdate } from "../../packraft/mod.ts";
import type { QueueCalls } from "../../src/calls/mod.ts";
import { claimJob, type StoreService } from "../../src/service/mod.ts";

const platform = { now: () => 0, random: () => 0.5, after: () => () => {} };
const store = { reader: { platform } } as unknown as StoreService;

Deno.test("a poll is listed as idle for its whole wait, so that a late job does not wake every poll", async () => {
  const queue = {
    consume({ idleMs }) {
      assertEquals(idleMs, 20_000);
      return Promise.resolve({ count: 1, version: 7 });
    },
  } as QueueCalls;
  assertEquals(
    await claimJob(store, queue, { ttlMs: 1_000, waitMs: 20_000 }, new AbortController().signal),
    7,
  );
});

Deno.test("a message that was claimed for a worker that has gone returns to the front", async () => {
  const gone = new AbortController();
  const id = { version: 3, position: 0 };
  const updates: ClaimUpdate[] = [];
  const queue = {
    consume() {
      gone.abort();
      return Promise.resolve({ count: 1, version: 7 });
    },
    readClaimed: () => [{ id }],
    update: (update: ClaimUpdate) => updates.push(update),
  } as unknown as QueueCalls;
  assertEquals(await claimJob(store, queue, { ttlMs: 1_000, waitMs: 0 }, gone.signal), undefined);
  assertEquals(updates, [{ action: "releaseToFront", id, claim: 7, error: "" }]);
});
