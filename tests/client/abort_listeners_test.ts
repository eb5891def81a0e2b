import { assertEquals } from "@std/assert";
import { getEventListeners } from "node:events";
import { onAbort } from "../../src/client/abort_listeners.ts";
import { unlessAborted } from "../../src/client/routing/call_limits.ts";

Deno.test("calls that share a signal give it one listener, and all end when it is aborted", async () => {
  const stopping = new AbortController();
  const never = new Promise(() => {});
  const calls = Array.from({ length: 100 }, () => unlessAborted(never, stopping.signal).catch(String));
  assertEquals(getEventListeners(stopping.signal, "abort").length, 1);
  stopping.abort("stop");
  assertEquals(await Promise.all(calls), calls.map(() => "stop"));
});

Deno.test("onAbort() tells those that still listen, in their order", () => {
  const stopping = new AbortController();
  const told: string[] = [];
  const listen = (name: string) => onAbort(stopping.signal, () => told.push(name));
  listen("first");
  listen("gone")();
  onAbort(stopping.signal, () => {
    forgetNext();
    listen("too late");
  });
  const forgetNext = listen("gone meanwhile");
  listen("last");
  stopping.abort();
  assertEquals(told, ["first", "last"]);
});

Deno.test("onAbort() leaves the signal with its last listener, and comes back with the next", () => {
  const stopping = new AbortController();
  let told = 0;
  const forget = onAbort(stopping.signal, () => told += 100);
  forget();
  assertEquals(getEventListeners(stopping.signal, "abort").length, 0);
  onAbort(stopping.signal, () => told++);
  forget();
  onAbort(stopping.signal, () => told++);
  assertEquals(getEventListeners(stopping.signal, "abort").length, 1);
  stopping.abort();
  assertEquals(told, 2);
});
