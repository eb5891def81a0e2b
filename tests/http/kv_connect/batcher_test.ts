import { assertEquals, assertRejects } from "@std/assert";
import { RequestBatcher } from "../../../src/http/gateway/cluster_store.ts";
import { ManualClock } from "../test_gateway.ts";

/** Manually completed requests. Records the order in which they start. */
class Requests {
  readonly clock = new ManualClock();
  readonly started: number[] = [];
  readonly #batcher = new RequestBatcher((delayMs, run) => this.clock.after(delayMs, run));
  readonly #completions = new Map<number, PromiseWithResolvers<void>>();

  submit(...numbers: readonly number[]): Promise<void>[] {
    return numbers.map((number) => {
      const completion = Promise.withResolvers<void>();
      this.#completions.set(number, completion);
      return this.#batcher.run(() => {
        this.started.push(number);
        return completion.promise;
      });
    });
  }

  finish(number: number, error?: Error): void {
    const completion = this.#completions.get(number);
    if (error === undefined) completion?.resolve();
    else completion?.reject(error);
  }
}

/** Drains the microtask queue. */
function settled(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, 0));
}

Deno.test("the first request starts immediately, and later ones are batched until it completes", async () => {
  const requests = new Requests();
  requests.submit(1);
  await settled();
  assertEquals(requests.started, [1]);
  requests.submit(2);
  requests.submit(3);
  await settled();
  assertEquals(requests.started, [1]);
  requests.finish(1);
  await settled();
  assertEquals(requests.started, [1, 2, 3]);
});

Deno.test("the first completion or error releases the next batch, without waiting for slow requests", async () => {
  const requests = new Requests();
  const [, second] = requests.submit(1, 2, 3);
  requests.submit(4);
  await settled();
  assertEquals(requests.started, [1, 2, 3, 4]);
  requests.submit(5);
  requests.clock.advance(1);
  requests.finish(2, new Error("gone"));
  await assertRejects(() => second ?? Promise.resolve(), Error, "gone");
  await settled();
  assertEquals(requests.started, [1, 2, 3, 4, 5]);
  // Late completions from the first batch must not release the third.
  requests.submit(6);
  for (const number of [1, 3, 4]) requests.finish(number);
  await settled();
  assertEquals(requests.started, [1, 2, 3, 4, 5]);
});

Deno.test("after a large batch, the next one is delayed by at least 1 ms", async () => {
  const requests = new Requests();
  requests.submit(1, 2, 3, 4);
  await settled();
  requests.submit(5);
  for (const number of [1, 2, 3, 4]) requests.finish(number);
  await settled();
  assertEquals(requests.started, [1, 2, 3, 4]);
  requests.submit(6);
  requests.clock.advance(1);
  await settled();
  assertEquals(requests.started, [1, 2, 3, 4, 5, 6]);
});

Deno.test("a hung request delays the next batch by at most 20 ms", async () => {
  const requests = new Requests();
  requests.submit(1);
  await settled();
  requests.submit(2);
  await settled();
  requests.clock.advance(19);
  await settled();
  assertEquals(requests.started, [1]);
  requests.clock.advance(1);
  await settled();
  assertEquals(requests.started, [1, 2]);
});
