/**
 * A reader that sits on each machine and asks it, after everything that it does, for what it has and how old that is.
 * Only the checker learns the answer: no message is sent, so that a run is the same with and without it.
 *
 * @module
 */
import type { ClientRequest, ClientResponse } from "../../../packraft/mod.ts";
import { DEFAULT_LIMITS } from "../../config/mod.ts";
import {
  AnswerBuffers,
  type ByteStream,
  ClientAsker,
  ClientConnection,
  Semaphore,
  TurnBudget,
} from "../../node/mod.ts";
import type { NodeId } from "../../raft/mod.ts";
import type { MachineWorld } from "../host_world.ts";

const NO_TIMERS = { now: () => 0, after: () => () => {}, soon: () => {} };
const NO_STREAM: ByteStream = {
  remoteHost: "",
  localHost: "",
  begin: () => {},
  read: () => {},
  write: () => {},
  close: () => {},
};

/** Tells its requests from those of clients, for it has no connection. */
export const ONLOOKER = new ClientAsker(
  new ClientConnection("", NO_STREAM, NO_TIMERS, {
    budget: new TurnBudget(0, NO_TIMERS),
    unread: new Semaphore(0),
    buffers: new AnswerBuffers(),
    limits: DEFAULT_LIMITS,
    watch: { during: (_who, _what, step) => step() },
  }),
  "",
  0,
  0,
);

/** The first of the clients' keys. */
const KEY = new TextEncoder().encode("k0");
const KEY_IN_HEX = KEY.toHex();
export const ITS_QUESTION: ClientRequest = { type: "GetRequest", key: KEY, mode: "stale" };

/** It has asked just now. A node that has lost a part of its past answers with an error, which promises nothing. */
export function judgeForOnlooker(
  node: NodeId,
  { checker, queue }: MachineWorld,
  [response]: readonly ClientResponse[],
): void {
  if (response?.type === "GetResponse") checker.reads.judge(node, KEY_IN_HEX, response, queue.nowMs);
}
