/**
 * Has another thread open the HTTP port, and serves that thread.
 *
 * Deno's server works off all that has come on all connections before a timer rings. Some of that, like the pings of
 * HTTP/2, never reaches our code, so no budget can bound it. In the node's own thread, 200 strangers kept a leader from
 * its heartbeats for most of a second (docs/internals/design/http.md).
 *
 * @module
 */
import type { Door, DoorPlan, NodeBehindDoor } from "../server.ts";
import { Calls, type Channel } from "./rpc.ts";
import type { DoorFunctions, NodeFunctions, Pem } from "./contract.ts";
import { Pipes } from "./pipes.ts";

/**
 * Rejects if the port cannot be opened.
 *
 * @param thread leads to a thread that has called `serveDoor`
 */
export async function openDoorIn(
  thread: Channel,
  plan: DoorPlan,
  node: NodeBehindDoor,
): Promise<Door> {
  const { access, certificate } = node;
  const pipes: Pipes = new Pipes((pipe, event) => calls.send("pipe", pipe, event));
  const calls = new Calls<NodeFunctions, DoorFunctions>(thread, {
    tell: node.tell,
    ping: () => node.ping(),
    figures: () => node.figures(),
    recent: () => node.recent(),
    pipe: pipes.handle,
    async connect(pipe) {
      const connection = await node.connect();
      if (connection !== undefined) pipes.lend(pipe, connection);
      return connection !== undefined;
    },
  });
  access.onChange(() => calls.send("replaceGrants", access.grants ?? []));
  certificate?.onChange(() => calls.send("renew", pemOf(certificate)));
  await calls.ask("open", plan, access.grants, certificate && pemOf(certificate));
  // Only the port limits this time. A flooded one may still hold answers, and their clients would write again.
  return { close: () => calls.ask("close") };
}

function pemOf({ cert, key, ca }: Pem): Pem {
  return { cert, key, ca };
}
