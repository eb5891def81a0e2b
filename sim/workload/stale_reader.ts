/**
 * A probe that performs a stale read on each node after every step. The result goes straight to the checker
 * without any message, so the probe does not affect the run.
 *
 * @module
 */
import type { ClientRequest, ClientResponse } from "../../packraft/mod.ts";
import { type ByteStream, LoopBudget, Pool } from "../../src/runtime/mod.ts";
import { ClientConnection, ClientRequester } from "../../src/api/packraft/mod.ts";
import { ResponseBuffers } from "../../src/net/mod.ts";
import type { NodeId } from "../../src/raft/mod.ts";
import type { HostWorld } from "../host_world.ts";

const NO_TIMERS = { now: () => 0, after: () => () => {}, soon: () => {} };
const NO_STREAM: ByteStream = {
  remoteHost: "",
  localHost: "",
  start: () => {},
  read: () => {},
  write: () => {},
  close: () => {},
};

/** A placeholder requester that distinguishes the probe from real clients. */
export const STALE_READER = new ClientRequester(
  new ClientConnection("", NO_STREAM, NO_TIMERS, {
    budget: new LoopBudget(0, NO_TIMERS),
    unsent: new Pool("", 0),
    buffers: new ResponseBuffers(),
    queuedReads: new Pool("", 0),
    stallDetector: { measure: (_who, _what, step) => step() },
  }),
  "",
  0,
  0,
);

/** The first of the clients' keys. */
const KEY = new TextEncoder().encode("k0");
const KEY_IN_HEX = KEY.toHex();
export const STALE_READ_REQUEST: ClientRequest = { type: "GetRequest", key: KEY, mode: "stale" };

/** Checks a probe read issued just now. A node that lost data returns an error, which needs no check. */
export function checkStaleRead(
  node: NodeId,
  { checker, queue }: HostWorld,
  [response]: readonly ClientResponse[],
): void {
  if (response?.type !== "GetResponse") return;
  checker.guard(() => checker.reads.check(node, KEY_IN_HEX, response, queue.nowMs));
}
