/**
 * What a node does in one turn: which writes make a batch, who gets which result, and what comes before the answer.
 *
 * @module
 */
import { scenario } from "../dsl/scenario.ts";
import type { Stage } from "../dsl/context.ts";
import { hasEntries } from "./filters.ts";
import { isClientRequest } from "../report/trace.ts";

/** Writes that wait while node 1 pauses are taken in together, and become one batch. */
function putTogether(c: Stage, ...keys: readonly string[]): void {
  c.pause(1, 5);
  const writes = keys.map((key) => c.beginPut(key, "1", { at: 1 }));
  c.until("the writes are answered", () => writes.every(({ answer }) => answer !== undefined));
  c.expectSame(
    "the number of writes that are done",
    writes.filter(({ isDone }) => isDone).length,
    keys.length,
  );
}

export const TURN_SCENARIOS = [
  scenario("whole-batch", {
    nodes: 3,
    says: "a batch reaches each follower whole, so that all logs become equal",
    source: "Raft §5.3",
    stresses: ({ request, response, message, text }) =>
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
      c.expectSame(`the last entry of node ${node}`, c.view(node)?.lastLogIndex, c.view(1)?.lastLogIndex);
    }
  }),

  scenario("batch-of-two-clients", {
    nodes: 3,
    says: "each write of a batch counts in the session of its own client",
    source: "thesis §6.3",
  }, (c) => {
    c.elect(1);
    c.settle();
    putTogether(c, "x", "y");
  }),

  scenario("each-write-its-own-result", {
    nodes: 3,
    says: "of many writes that wait together, each is answered with its own entry",
    source: "Raft §8",
  }, (c) => {
    c.elect(1);
    c.settle();
    putTogether(c, ..."abcdefgh");
  }),

  scenario("one-append-after-another", {
    nodes: 3,
    says: "an entry stays as it came when the next message is read",
    source: "Raft §5.3",
    stresses: isClientRequest,
  }, (c) => {
    // The followers get their first entries together with a write, so that only writes end a message.
    const early = c.drop(hasEntries);
    const others = c.silenceAllBut(1);
    c.until("node 1 leads", () => c.role(1) === "leader");
    const first = c.beginPut("x", "1", { at: 1 });
    c.advance(5);
    early.end();
    others.end();
    c.until("the first write is done", () => first.isDone);
    c.tell("nodes 2 and 3 have entry 3 in memory, not yet applied, when they read the next message");
    c.put("y", "2", { at: 1 });
    c.settle();
  }),

  scenario("power-cut-before-the-sync", {
    nodes: 3,
    says: "a follower that loses power between write and sync has acknowledged nothing",
    source: "Raft Figure 2",
    stresses: ({ from, message }) =>
      from === 2 && message?.type === "AppendEntriesResponse" && message.matchIndex === 3,
  }, (c) => {
    c.elect(1);
    c.settle();
    c.disk(2, { loseTail: 1, loseSector: 1 });
    c.cutPowerAt(2, 2); // the first operation is the write
    c.put("x", "1", { at: 1 });
    c.until("node 2 has lost power", () => !c.isUp(2));
    c.tell("node 2 had written entry 3, and not yet synced it");
    c.restart(2);
    c.settle();
  }),

  scenario("nothing-waits-for-a-turn", {
    nodes: 3,
    says: "a turn takes in what has come, and only then writes and sends",
    source: "drafty",
  }, (c) => {
    c.elect(1);
    const write = c.beginPut("x", "1", { at: 1 });
    c.until("the write is done before the next heartbeat", () => write.isDone, 20);
  }),
];
