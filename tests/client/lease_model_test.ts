/**
 * Model-based tests of the lease deadline as the holder computes it.
 */
import { assert } from "@std/assert";
import type { Lease } from "../../src/client/mod.ts";
import fc from "../support/fast_check.ts";
import { VirtualHost, VirtualStore } from "../support/client/virtual_store.ts";

const TTL_MS = 2_000;
/** The holder's clock may run 10% slower or faster than the cluster's. */
const clockRates = fc.constantFrom(0.9, 1, 1.1);

/** The reference model: a lease expires one TTL after the cluster applied its grant or its last timely renewal. */
function modelExpiry(store: VirtualStore): () => boolean {
  const applied = new Set<number>();
  let expiresAtMs = Infinity;
  const isExpired = () => store.events.nowMs >= expiresAtMs;
  store.onRequest = (request) => {
    // A retry is deduplicated: it is acknowledged but extends nothing.
    if (request.type !== "SubmitRequest" || applied.has(request.sequence) || isExpired()) return;
    applied.add(request.sequence);
    expiresAtMs = store.events.nowMs + TTL_MS;
  };
  return isExpired;
}

Deno.test("the holder gives up a lease before the cluster expires it", async () => {
  const delayMs = fc.constantFrom(1, 100, 400, 800, 1_200);
  const phases = fc.array(
    fc.record({
      requestDelayMs: delayMs,
      responseDelayMs: delayMs,
      fault: fc.constantFrom("none", "none", "none", "partition", "pause"),
      durationMs: fc.integer({ min: 1, max: 25 }).map((count) => count * 100),
    }),
    { minLength: 1, maxLength: 4 },
  );
  await fc.assert(
    fc.property(clockRates, phases, async (clockRate, phases) => {
      const store = new VirtualStore();
      const host = new VirtualHost(store, clockRate);
      const isExpired = modelExpiry(store);
      let lease: Lease | undefined;
      let grantedAtMs = 0;
      host.client.lease({ ttlMs: TTL_MS }).then((granted) => {
        [lease, grantedAtMs] = [granted, store.events.nowMs];
      }, () => {});
      const check = () => {
        if (lease === undefined) return;
        assert(!(lease.signal.aborted && lease.isAlive), "a lost lease is reported alive");
        if (!isExpired()) return;
        assert(!lease.isAlive, "an expired lease is reported alive");
        const timersHaveRun = !host.isPaused && store.events.nowMs > grantedAtMs;
        assert(lease.signal.aborted || !timersHaveRun, "an expired lease's signal is not aborted");
      };
      for (const { fault, durationMs, ...delays } of phases) {
        Object.assign(host, delays, { partitioned: fault === "partition" });
        if (fault === "pause") host.pause(durationMs);
        await store.run(durationMs, check);
      }
      host.partitioned = true;
      await store.run(TTL_MS + 100, check);
    }),
    { numRuns: 300 },
  );
});

Deno.test("a lease is kept while round trips take less than 35% of its TTL", async () => {
  const delayMs = fc.constantFrom(1, 100, 340);
  await fc.assert(
    fc.property(clockRates, delayMs, delayMs, async (clockRate, requestDelayMs, responseDelayMs) => {
      const store = new VirtualStore();
      const host = Object.assign(new VirtualHost(store, clockRate), { requestDelayMs, responseDelayMs });
      const granting = host.client.lease({ ttlMs: TTL_MS });
      await store.run(TTL_MS / 2, () => {});
      const lease = await granting;
      await store.run(3 * TTL_MS, () => assert(lease.isAlive));
    }),
    { numRuns: 40 },
  );
});

Deno.test("the holder learns of a revocation at its next renewal", async () => {
  const store = new VirtualStore();
  const host = new VirtualHost(store);
  const granting = host.client.lease({ ttlMs: TTL_MS });
  await store.run(10, () => {});
  const lease = await granting;
  void host.client.admin.revokeLease(lease.id);
  await store.run(TTL_MS / 2, () => {});
  assert(lease.signal.aborted && !lease.isAlive);
});

Deno.test("a lease survives renewals that each take almost half of its TTL", async () => {
  const store = new VirtualStore();
  const host = new VirtualHost(store);
  const granted = host.client.lease({ ttlMs: 1_000 });
  await store.run(10, () => {});
  const lease = await granted;
  host.responseDelayMs = 460;
  await store.run(5_000, () => assert(lease.isAlive));
  await host.client.close();
});
