/**
 * The steps of a scenario that concern programs: those that use the client and do not wait for its answers, and those
 * that have no manners.
 *
 * @module
 */
import { appendPacket, ByteWriter } from "../../../packraft/mod.ts";
import type { NodeId } from "../../raft/mod.ts";
import { addressAt } from "../bootstrap.ts";
import type { SimClient } from "../workload/client.ts";
import type { World } from "../world.ts";

/** What a node did with a burst of requests. */
export interface Burst {
  /** How many it has read in all. */
  readonly readCount: number;
  /** The most that it read before anything else could happen. */
  readonly mostInOneTurn: number;
}

export class StagePrograms {
  readonly #world: World;

  constructor(world: World) {
    this.#world = world;
  }

  /** A program whose connections behave as TCP does. Its calls let no time pass. */
  add(): SimClient {
    return this.#world.addClient({ hasTcp: true });
  }

  /** Sends `count` gets at once and reads no answer. Lets `forMs` pass, and closes the connection. */
  burst(key: string, { at, count, forMs }: { readonly at: NodeId; count: number; forMs: number }): Burst {
    const world = this.#world;
    const gets = new ByteWriter();
    const message = { type: "GetRequest", key: new TextEncoder().encode(key), mode: "leader" } as const;
    for (let i = 0; i < count; i++) {
      appendPacket(gets, { family: "request", envelope: { transactionId: "" }, message });
    }
    const close = world.process("a stranger").connect("", addressAt(world.machine(at).port).clientPort, {
      opened: (stream) => stream.write(gets.view()),
      failed: () => {},
    });
    const [firstCount, untilMs] = [world.requestCount, world.queue.nowMs + forMs];
    let mostInOneTurn = 0;
    for (let before = firstCount; world.step(untilMs); before = world.requestCount) {
      mostInOneTurn = Math.max(mostInOneTurn, world.requestCount - before);
    }
    close();
    return { readCount: world.requestCount - firstCount, mostInOneTurn };
  }
}
