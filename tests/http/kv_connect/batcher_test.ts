import { assertEquals, assertRejects } from "@std/assert";
import { Gathering } from "../../../src/http/kv_connect/cluster_store.ts";
import { ManualClock } from "../test_server.ts";

/** Requests that end when they are told to, and the order in which they begin. */
class Requests {
  readonly clock = new ManualClock();
  readonly begun: number[] = [];
  readonly #gathering = new Gathering((delayMs, run) => this.clock.after(delayMs, run));
  readonly #ends = new Map<number, PromiseWithResolvers<void>>();

  come(...numbers: readonly number[]): Promise<void>[] {
    return numbers.map((number) => {
      const end = Promise.withResolvers<void>();
      this.#ends.set(number, end);
      return this.#gathering.run(() => {
        this.begun.push(number);
        return end.promise;
      });
    });
  }

  end(number: number, error?: Error): void {
    const end = this.#ends.get(number);
    if (error === undefined) end?.resolve();
    else end?.reject(error);
  }
}

/** Lets everything go on that waits for no clock. */
function settled(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, 0));
}

Deno.test("a lone request begins at once; those that come meanwhile begin together, when it has its answer", async () => {
  const requests = new Requests();
  requests.come(1);
  await settled();
  assertEquals(requests.begun, [1]);
  requests.come(2);
  requests.come(3);
  await settled();
  assertEquals(requests.begun, [1]);
  requests.end(1);
  await settled();
  assertEquals(requests.begun, [1, 2, 3]);
});

Deno.test("one answer lets the next begin, also if it is an error: nobody waits for a slow request", async () => {
  const requests = new Requests();
  const [, second] = requests.come(1, 2, 3);
  requests.come(4);
  await settled();
  assertEquals(requests.begun, [1, 2, 3, 4]);
  requests.come(5);
  requests.clock.pass(1);
  requests.end(2, new Error("gone"));
  await assertRejects(() => second ?? Promise.resolve(), Error, "gone");
  await settled();
  assertEquals(requests.begun, [1, 2, 3, 4, 5]);
  // The late answers of the first batch say nothing about the second.
  requests.come(6);
  for (const number of [1, 3, 4]) requests.end(number);
  await settled();
  assertEquals(requests.begun, [1, 2, 3, 4, 5]);
});

Deno.test("after many requests, the next gather for a millisecond at least", async () => {
  const requests = new Requests();
  requests.come(1, 2, 3, 4);
  await settled();
  requests.come(5);
  for (const number of [1, 2, 3, 4]) requests.end(number);
  await settled();
  assertEquals(requests.begun, [1, 2, 3, 4]);
  requests.come(6);
  requests.clock.pass(1);
  await settled();
  assertEquals(requests.begun, [1, 2, 3, 4, 5, 6]);
});

Deno.test("nobody waits long for an answer that does not come", async () => {
  const requests = new Requests();
  requests.come(1);
  await settled();
  requests.come(2);
  await settled();
  requests.clock.pass(19);
  await settled();
  assertEquals(requests.begun, [1]);
  requests.clock.pass(1);
  await settled();
  assertEquals(requests.begun, [1, 2]);
});
