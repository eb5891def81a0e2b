/**
 * Model-based tests of the KV Connect gateway, from the HTTP request down to the state machine:
 *
 * - A read or watch frame shows all its keys at one log index, no older than the commit index when the request started.
 * - The frames of a watch never go back in time.
 * - Once writes stop, a watch shows the latest state. It may end instead only if its node was isolated.
 *
 * @module
 */
import { setImmediate } from "node:timers/promises";
import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import { assert, assertEquals } from "@std/assert";
import {
  type KvEntry,
  SnapshotReadOutputSchema,
  SnapshotReadSchema,
  WatchOutputSchema,
  WatchSchema,
} from "../../../src/api/kv_connect/datapath_pb.ts";
import { FRAME_LENGTH_BYTES } from "../../../src/api/kv_connect/messages.ts";
import fc from "../../support/fast_check.ts";
import { TestGateway } from "../../support/api/test_gateway.ts";
import { ModelFollower } from "./freshness_model.ts";

/** What one client received. */
interface History {
  readonly type: "read" | "watch";
  readonly database: string;
  readonly keys: readonly number[];
  readonly startIndex: number;
  /** The versions of the keys in each response or frame. */
  readonly states: number[][];
  ended: boolean;
  mayEnd: boolean;
  cancel?: () => void;
}

/** A whole run stays below the keepalive interval. */
const TICK_MS = 20;

function generateSteps(databases: string[], keySets: number[][], type: History["type"]) {
  const database = fc.constantFrom(...databases);
  const key = fc.constantFrom(...keySets.flat());
  const kind = fc.constantFrom("set", "set", "set", "delete", "delete");
  const step = fc.oneof(
    { weight: 8, arbitrary: fc.record({ type: fc.constant("write"), database, key, kind }) },
    {
      weight: 8,
      arbitrary: fc.record({
        type: fc.constant(type),
        database,
        keys: fc.constantFrom(...keySets),
        limit: fc.constantFrom(1, 1, 100),
      }),
    },
    {
      weight: 20,
      arbitrary: fc.record({ type: fc.constantFrom("deliver", "deliverRead", "drain"), choice: fc.nat(20) }),
    },
    {
      weight: 3,
      arbitrary: fc.record({ type: fc.constantFrom("tick", "cancel", "disconnect"), choice: fc.nat(20) }),
    },
  );
  return fc.array(step, { maxLength: 40 });
}

type Step = ReturnType<typeof generateSteps> extends fc.Arbitrary<(infer Item)[]> ? Item : never;

class Scenario {
  readonly node = new ModelFollower();
  readonly histories: History[] = [];
  readonly #http: TestGateway = new TestGateway(
    undefined,
    {},
    () => this.node.createService(),
  );

  async run(steps: readonly Step[]): Promise<void> {
    for (const step of steps) {
      await this.#execute(step);
      await setImmediate();
    }
    for (let idleTicks = 0; idleTicks < 3; idleTicks++) {
      await this.#drain();
      for (const respond of this.node.pendingReads.splice(0)) {
        idleTicks = 0;
        respond();
      }
    }
  }

  /** Runs all delayed steps except read responses. */
  async #drain(): Promise<void> {
    this.#http.clock.advance(TICK_MS);
    do {
      this.node.pending.shift()?.();
      await setImmediate();
    } while (this.node.pending.length > 0);
  }

  #execute(step: Step): void | Promise<void> {
    const { node, histories } = this;
    switch (step.type) {
      case "write":
        return node.commit(step);
      case "deliver":
        return node.pending.splice(step.choice % node.pending.length, 1)[0]?.();
      case "deliverRead":
        return node.pendingReads.splice(step.choice % node.pendingReads.length, 1)[0]?.();
      case "drain":
        return this.#drain();
      case "tick":
        return this.#http.clock.advance(TICK_MS);
      case "cancel":
        return histories[step.choice % histories.length]?.cancel?.();
      case "disconnect":
        for (const history of histories) history.mayEnd = true;
        node.isolate();
        return setImmediate().then(() => this.#drain()); // the partition lasts until the gateway has noticed it
      default: {
        const history = { ...step, startIndex: node.commitIndex, states: [], ended: false, mayEnd: false };
        histories.push(history);
        const request = step.type === "read" ? this.#read(history, step.limit) : this.#watch(history);
        void request.then(() => history.ended = true);
      }
    }
  }

  async #read({ database, keys, states }: History, limit: number): Promise<void> {
    const ranges = keys.map((key) => ({ start: Uint8Array.of(key), end: Uint8Array.of(key, 0), limit }));
    const body = toBinary(SnapshotReadSchema, create(SnapshotReadSchema, { ranges }));
    const response = await this.#http.respond(`/db/${database}/kv/snapshot_read`, body);
    if (!response.ok) return;
    const output = fromBinary(SnapshotReadOutputSchema, await response.bytes());
    states.push(output.ranges.map(({ values }) => parseVersion(values[0])));
  }

  async #watch(history: History): Promise<void> {
    const keys = history.keys.map((key) => ({ key: Uint8Array.of(key) }));
    const body = toBinary(WatchSchema, create(WatchSchema, { keys }));
    const response = await this.#http.respond(`/db/${history.database}/kv/watch`, body);
    if (!response.ok || response.body === null) return;
    const reader = response.body.getReader();
    history.cancel = () => {
      history.mayEnd = true;
      void reader.cancel();
    };
    for (let frame = await reader.read(); !frame.done; frame = await reader.read()) {
      const output = fromBinary(WatchOutputSchema, frame.value.subarray(FRAME_LENGTH_BYTES));
      history.states.push(output.keys.map(({ entryIfChanged }) => parseVersion(entryIfChanged)));
      // The client reads at its own speed, so that backpressure occurs too.
      await new Promise<void>((resolve) => this.node.pending.push(resolve));
    }
  }
}

function parseVersion(entry: KvEntry | undefined): number {
  return entry === undefined ? 0 : Number.parseInt(entry.versionstamp.subarray(0, 8).toHex(), 16);
}

async function checkFreshness(steps: readonly Step[]): Promise<void> {
  const scenario = new Scenario();
  await scenario.run(steps);
  const { node, histories } = scenario;
  for (const history of histories) {
    const stateAt = (index: number) =>
      history.keys.map((key) => node.versionAt(index, history.database, key));
    const context = JSON.stringify(history);
    let index = history.startIndex;
    for (const state of history.states) {
      while (stateAt(index).join() !== state.join()) {
        assert(++index <= node.commitIndex, `stale or inconsistent state: ${context}`);
      }
    }
    if (history.type === "read") assertEquals(history.states.length, 1, context);
    else if (history.ended) assert(history.mayEnd, `ended without cause: ${context}`);
    else assertEquals(history.states.at(-1), stateAt(node.commitIndex), context);
  }
}

const KEY_SETS = [[1], [1, 2], [2, 1]];
const PROPERTIES = {
  "gateway reads are linearizable, however they are batched": generateSteps(["a", "b"], KEY_SETS, "read"),
  "clients that share a gateway watch start fresh and miss no final state": generateSteps(
    ["a"],
    [[1, 2]],
    "watch",
  ),
  "gateway watches of different keys and databases are independent": generateSteps(
    ["a", "b"],
    KEY_SETS,
    "watch",
  ),
};
for (const [name, steps] of Object.entries(PROPERTIES)) {
  Deno.test(name, () => fc.assert(fc.property(steps, checkFreshness), { numRuns: 250 }));
}
