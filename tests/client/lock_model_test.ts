/**
 * Model-based tests of the lock queue.
 */
import { assert, assertEquals } from "@std/assert";
import type { Lock } from "../../src/client/mod.ts";
import fc from "../support/fast_check.ts";
import { VirtualHost, VirtualStore } from "../support/client/virtual_store.ts";
import { slowTest } from "../support/slow.ts";

const STEP_MS = 1_000;
/** Renewed every 600 ms, so a dead client's lease expires 1,200 to 1,800 ms later: always during the second step. */
const TTL_MS = 1_800;

class Contender {
  readonly host: VirtualHost;
  readonly #controller = new AbortController();
  lock: Lock | undefined;
  #errorCode: string | undefined;

  constructor(store: VirtualStore, timeoutMs?: number) {
    this.host = new VirtualHost(store);
    this.host.client.lock("lock", { ttlMs: TTL_MS, timeoutMs, signal: this.#controller.signal }).then(
      (lock) => this.lock = lock,
      (error) => this.#errorCode = error.code ?? String(error),
    );
  }

  get state(): string {
    if (this.lock === undefined) return this.#errorCode ?? "waiting";
    return this.lock.isHeld ? "holding" : "released";
  }

  /** Releases the lock, or aborts the wait for it. */
  leave(): void {
    if (this.lock === undefined) this.#controller.abort("aborted");
    else void this.lock.release();
  }
}

/** Returns a check that there is at most one holder, and that each new holder has a greater fencing token. */
function createSafetyCheck(contenders: readonly Contender[]): () => void {
  let previous: Lock | undefined;
  return () => {
    const [holder, second] = contenders.flatMap(({ lock }) => lock?.isHeld ? [lock] : []);
    assert(second === undefined, "the lock has two holders");
    if (holder === undefined || holder === previous) return;
    assert(holder.fencingToken > (previous?.fencingToken ?? ""), "the fencing token did not increase");
    previous = holder;
  };
}

/** The reference model: a FIFO queue whose head holds the lock. */
class QueueModel {
  queue: Contender[] = [];
  /** The expected state of each contender that has not died. */
  readonly states = new Map<Contender, string>();
  readonly timeoutSteps = new Map<Contender, number>();
  readonly expirySteps = new Map<Contender, number>();

  remove(contender: Contender, stateIfWaiting: string): void {
    this.queue = this.queue.filter((other) => other !== contender);
    const state = this.states.get(contender);
    if (state !== undefined) this.states.set(contender, state === "holding" ? "released" : stateIfWaiting);
  }

  /** Within a step, the action takes effect first, then leases expire, then waiters time out. */
  finishStep(step: number): void {
    this.queue = this.queue.filter((contender) => this.expirySteps.get(contender) !== step);
    const [head] = this.queue;
    if (head !== undefined && this.states.has(head)) this.states.set(head, "holding");
    for (const [contender, state] of this.states) {
      if (state === "waiting" && this.timeoutSteps.get(contender) === step) {
        this.remove(contender, "lockBusy");
      }
    }
  }
}

slowTest("the lock behaves like a FIFO queue when contenders time out, abort, close or die", async () => {
  const steps = fc.array(
    fc.record({
      action: fc.constantFrom("join", "join", "join", "joinWithTimeout", "leave", "close", "die"),
      choice: fc.nat(11),
    }),
    { maxLength: 20 },
  );
  await fc.assert(
    fc.property(steps, async (steps) => {
      const store = new VirtualStore();
      const model = new QueueModel();
      const contenders: Contender[] = [];
      const checkSafety = createSafetyCheck(contenders);
      for (const [step, { action, choice }] of steps.entries()) {
        const alive = model.queue.filter((contender) => model.states.has(contender));
        const target = alive[choice % alive.length];
        if (target === undefined || action.startsWith("join")) {
          const hasTimeout = action === "joinWithTimeout";
          const contender = new Contender(store, hasTimeout ? (choice % 4 + 0.9) * STEP_MS : undefined);
          if (hasTimeout) model.timeoutSteps.set(contender, step + choice % 4);
          contenders.push(contender);
          model.queue.push(contender);
          model.states.set(contender, "waiting");
        } else if (action === "leave") {
          target.leave();
          model.remove(target, "aborted");
        } else if (action === "close") {
          void target.host.client.close();
          model.remove(target, "clientClosed");
        } else {
          // To the cluster this is a crash. The client keeps running, so the safety check still covers it.
          target.host.partitioned = true;
          model.states.delete(target);
          model.expirySteps.set(target, step + 1);
        }
        await store.run(STEP_MS, checkSafety);
        model.finishStep(step);
        assertEquals([...model.states.keys()].map(({ state }) => state), [...model.states.values()]);
      }
    }),
    { numRuns: 60 },
  );
});

slowTest(
  "under delays, pauses and partitions the lock stays exclusive and every waiter gets it",
  async () => {
    const steps = fc.array(
      fc.record({
        action: fc.constantFrom("join", "leave", "pause", "partition", "delayRequests", "delayResponses"),
        choice: fc.nat(11),
        faultMs: fc.integer({ min: 1, max: 2 * TTL_MS }),
        waitMs: fc.oneof(fc.nat(10), fc.nat(TTL_MS)),
      }),
      { maxLength: 20 },
    );
    await fc.assert(
      fc.property(steps, async (steps) => {
        const store = new VirtualStore();
        const contenders = Array.from({ length: 3 }, () => new Contender(store));
        const checkSafety = createSafetyCheck(contenders);
        const check = () => {
          checkSafety();
          for (const { state } of contenders) {
            assert(/^(waiting|holding|released|aborted)$/.test(state), state);
          }
        };
        const active = () => contenders.filter(({ state }) => state === "waiting" || state === "holding");
        for (const { action, choice, faultMs, waitMs } of steps) {
          const target = active()[choice % active().length];
          if (target === undefined || action === "join") contenders.push(new Contender(store));
          else if (action === "leave") target.leave();
          else if (action === "pause") target.host.pause(faultMs);
          else if (action === "partition") target.host.partitioned = !target.host.partitioned;
          else target.host[action === "delayRequests" ? "requestDelayMs" : "responseDelayMs"] = faultMs;
          await store.run(waitMs, check);
        }
        for (const { host } of contenders) {
          Object.assign(host, { partitioned: false, requestDelayMs: 1, responseDelayMs: 1 });
        }
        for (let step = 0; active().length > 0; step++) {
          assert(step < 60, "a waiter never got the lock");
          for (const contender of active()) {
            if (contender.state === "holding") {
              contender.leave();
            }
          }
          await store.run(STEP_MS, check);
        }
      }),
      { numRuns: 40 },
    );
  },
);

Deno.test("a contender that is paused at any point of acquiring never keeps a lost lock", async () => {
  for (let pauseAtMs = 0; pauseAtMs < 12; pauseAtMs++) {
    const store = new VirtualStore();
    const paused = new Contender(store);
    const other = new Contender(store);
    const check = createSafetyCheck([paused, other]);
    await store.run(pauseAtMs, check);
    const hadLock = paused.lock !== undefined;
    paused.host.pause(2 * TTL_MS);
    await store.run(3 * TTL_MS, check);
    assertEquals([paused.state, other.state], [hadLock ? "released" : "waiting", "holding"]);
  }
});

Deno.test("a contender that is paused again while it confirms its lease never gets a lost lock", async () => {
  const store = new VirtualStore();
  const paused = new Contender(store);
  const other = new Contender(store);
  const check = createSafetyCheck([paused, other]);
  // Each write's response is read late. The second pause calls for a renewal, and the third makes that too old.
  const pausesMs = [0, TTL_MS / 2, 2 * TTL_MS];
  let clientId: string | undefined;
  store.onRequest = (request) => {
    if (request.type !== "SubmitRequest") return;
    clientId ??= request.clientId.toHex();
    if (request.clientId.toHex() === clientId) paused.host.pause(pausesMs.shift() ?? 0);
  };
  await store.run(4 * TTL_MS, check);
  assertEquals([paused.state, other.state], ["waiting", "holding"]);
});

Deno.test("a partitioned holder's signal is aborted before the next holder starts", async () => {
  const store = new VirtualStore();
  const first = new Contender(store);
  const second = new Contender(store);
  const check = () => assert(second.lock === undefined || first.lock?.signal.aborted);
  await store.run(100, check);
  first.host.partitioned = true;
  await store.run(TTL_MS, check);
  assertEquals(second.state, "holding");
});

Deno.test("a release at any point of another contender's arrival wakes that contender", async () => {
  for (let releaseAtMs = 0; releaseAtMs < 12; releaseAtMs++) {
    const store = new VirtualStore();
    const holder = new Contender(store);
    await store.run(100, () => {});
    const waiter = new Contender(store);
    const check = createSafetyCheck([holder, waiter]);
    await store.run(releaseAtMs, check);
    holder.leave();
    await store.run(100, check);
    assertEquals(waiter.state, "holding");
  }
});

Deno.test("the releasing entry hands the lock over without another read or write", async () => {
  const store = new VirtualStore();
  const contenders = Array.from({ length: 3 }, () => new Contender(store));
  const check = createSafetyCheck(contenders);
  await store.run(100, check);
  const requests: string[] = [];
  store.onRequest = ({ type }) => type !== "UnsubscribeRequest" && requests.push(type);
  contenders[0]?.leave();
  await store.run(100, check);
  assertEquals(contenders.map(({ state }) => state), ["released", "holding", "waiting"]);
  assertEquals(requests, ["SubmitRequest"]);
});

Deno.test("a waiter that is paused during the hand-over renews, or queues again if it is too late", async () => {
  for (const [pauseMs, state] of [[0.78 * TTL_MS, "holding"], [2 * TTL_MS, "waiting"]] as const) {
    const store = new VirtualStore();
    const holder = new Contender(store);
    const paused = new Contender(store);
    const last = new Contender(store);
    const check = createSafetyCheck([holder, paused, last]);
    await store.run(100, check);
    paused.host.pause(pauseMs);
    paused.host.responseDelayMs = 50;
    holder.leave();
    await store.run(3 * TTL_MS, check);
    assertEquals(paused.state, state);
  }
});

Deno.test("a waiter whose hand-over event is lost with the watch buffer rereads the queue", async () => {
  const store = new VirtualStore();
  const holder = new Contender(store);
  await store.run(100, () => {});
  const waiter = new Contender(store);
  const check = createSafetyCheck([holder, waiter]);
  waiter.host.responseDelayMs = 20;
  store.onRequest = ({ type }) => {
    if (type === "QueryRequest") holder.leave();
    // Installing a snapshot empties the buffer.
    if (type === "SubscribeRequest") store.machine.restore([...store.machine.snapshot()], store.lastIndex);
  };
  await store.run(STEP_MS, check);
  assertEquals(waiter.state, "holding");
});
