import { assertEquals } from "@std/assert";
import { getEventListeners } from "node:events";
import { onAbort } from "../../src/client/abort_listeners.ts";
import { unlessAborted } from "../../src/client/routing/call_limits.ts";

Deno.test("calls that share a signal add one listener and all reject on abort", async () => {
  const controller = new AbortController();
  const never = new Promise(() => {});
  const calls = Array.from({ length: 100 }, () => unlessAborted(never, controller.signal).catch(String));
  assertEquals(getEventListeners(controller.signal, "abort").length, 1);
  controller.abort("stop");
  assertEquals(await Promise.all(calls), calls.map(() => "stop"));
});

Deno.test("onAbort() calls the remaining listeners in registration order", () => {
  const controller = new AbortController();
  const called: string[] = [];
  const listen = (name: string) => onAbort(controller.signal, () => called.push(name));
  listen("first");
  listen("gone")();
  onAbort(controller.signal, () => {
    removeNext();
    listen("too late");
  });
  const removeNext = listen("removed during dispatch");
  listen("last");
  controller.abort();
  assertEquals(called, ["first", "last"]);
});

Deno.test("onAbort() detaches from the signal after the last listener and reattaches for the next", () => {
  const controller = new AbortController();
  let called = 0;
  const remove = onAbort(controller.signal, () => called += 100);
  remove();
  assertEquals(getEventListeners(controller.signal, "abort").length, 0);
  onAbort(controller.signal, () => called++);
  remove();
  onAbort(controller.signal, () => called++);
  assertEquals(getEventListeners(controller.signal, "abort").length, 1);
  controller.abort();
  assertEquals(called, 2);
});
