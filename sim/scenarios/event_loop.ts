/**
 * Scenarios for one event loop iteration: write batching, result routing, and persisting before responding.
 *
 * @module
 */
import { scenario } from "../dsl/scenario.ts";
import type { ScenarioContext } from "../dsl/context.ts";
import { hasEntries } from "./filters.ts";
import { isClientRequest } from "../report/trace.ts";

/** Pauses node 1 so that the writes queue up and form one batch. */
function putTogether(c: ScenarioContext, ...keys: readonly string[]): void {
  c.pause(1, 5);
  const writes = keys.map((key) => c.startPut(key, "1", { at: 1 }));
  c.until("all writes get a response", () => writes.every(({ response }) => response !== undefined));
  c.expectEqual(
    "the number of successful writes",
    writes.filter(({ isDone }) => isDone).length,
    keys.length,
  );
}

export const EVENT_LOOP_SCENARIOS = [
  scenario("whole-batch", {
    nodes: 3,
    description: "a batch is replicated in full to every follower",
    source: "Raft §5.3",
    highlights: ({ request, response, message, text }) =>
      (request?.type === "PutRequest" && response === undefined && /"[xyz]"/.test(text)) ||
      (message?.type === "AppendEntriesRequest" && message.prevLogIndex === 2 &&
        message.entries.length > 0) ||
      (message?.type === "AppendEntriesResponse" && !message.success && message.prevLogIndex === 5),
  }, (c) => {
    c.elect(1);
    c.settle();
    putTogether(c, "x", "y", "z");
    c.advance(200);
    for (const node of [2, 3]) {
      c.expectEqual(`the last entry of node ${node}`, c.view(node)?.lastLogIndex, c.view(1)?.lastLogIndex);
    }
  }),

  scenario("batch-of-two-clients", {
    nodes: 3,
    description: "each write in a batch is recorded in its own client's session",
    source: "thesis §6.3",
  }, (c) => {
    c.elect(1);
    c.settle();
    putTogether(c, "x", "y");
  }),

  scenario("each-write-its-own-result", {
    nodes: 3,
    description: "each of many concurrent writes gets the result of its own entry",
    source: "Raft §8",
  }, (c) => {
    c.elect(1);
    c.settle();
    putTogether(c, ..."abcdefgh");
  }),

  scenario("one-append-after-another", {
    nodes: 3,
    description: "reading the next message does not overwrite a received entry",
    source: "Raft §5.3",
    highlights: isClientRequest,
  }, (c) => {
    // Deliver the initial entries together with a write, so that every message ends in a write.
    const early = c.drop(hasEntries);
    const others = c.silenceAllBut(1);
    c.until("node 1 leads", () => c.role(1) === "leader");
    const first = c.startPut("x", "1", { at: 1 });
    c.advance(5);
    early.stop();
    others.stop();
    c.until("the first write succeeds", () => first.isDone);
    c.log("nodes 2 and 3 have entry 3 in memory, not yet applied, when they read the next message");
    // With the same layout as the first write, so that it would still be a valid command in its place.
    const second = c.startPut("y", "2", { at: 1 });
    c.until("the second write succeeds", () => second.isDone);
    c.settle();
  }),

  scenario("power-cut-before-fsync", {
    nodes: 3,
    description: "a follower that loses power between write and fsync has acknowledged nothing",
    source: "Raft Figure 2",
    highlights: ({ from, message }) =>
      from === 2 && message?.type === "AppendEntriesResponse" && message.matchIndex === 3,
  }, (c) => {
    c.elect(1);
    c.settle();
    c.disk(2, { loseTail: 1, loseSector: 1 });
    c.cutPowerAt(2, 2); // the first operation is the write
    c.put("x", "1", { at: 1 });
    c.until("node 2 has lost power", () => !c.isUp(2));
    c.log("node 2 had written entry 3 but not fsynced it");
    c.restart(2);
    c.settle();
  }),

  scenario("input-before-output", {
    nodes: 3,
    description: "an iteration processes its input before it writes and sends",
    source: "drafty",
  }, (c) => {
    c.elect(1);
    const write = c.startPut("x", "1", { at: 1 });
    c.until("the write succeeds before the next heartbeat", () => write.isDone, 20);
  }),
];
