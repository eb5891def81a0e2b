/**
 * Measures a node's memory and descriptors, and decides whether they are flat. Linux only.
 *
 * @module
 */
import { once } from "node:events";
import { freePorts } from "../../src/platform/deno/net/free_ports.ts";
import type { NodeProcess } from "../chaos/node_process.ts";
import { WAIT_TIMEOUT_MS } from "../chaos/waiting.ts";

export const PERIOD_COUNT = 6;
const WARM_UP_PERIODS = 2;
const MAX_GROWTH = { rssMb: 16, liveHeapMb: 3, descriptors: 8 };

export const CRITERION =
  `The run has ${PERIOD_COUNT} periods, of which ${WARM_UP_PERIODS} are warm-up. From the next period to the last,
median RSS may grow by ${MAX_GROWTH.rssMb} MB, live heap by ${MAX_GROWTH.liveHeapMb} MB and median descriptors by ${MAX_GROWTH.descriptors}.`;

export type Usage = Readonly<typeof MAX_GROWTH>;

/** Returns the quantities that violate {@linkcode CRITERION}. */
export function findGrowth(periods: readonly Usage[]): (keyof Usage)[] {
  const [first, last] = [periods[WARM_UP_PERIODS]!, periods.at(-1)!];
  // Negated, so that a failed measurement (NaN) does not pass.
  return (Object.keys(MAX_GROWTH) as (keyof Usage)[]).filter((name) =>
    !(last[name] - first[name] <= MAX_GROWTH[name])
  );
}

export class UsageSampler {
  readonly periods: Usage[] = [];
  readonly inspectorAddress = `127.0.0.1:${freePorts("127.0.0.1", 1)[0]}`;
  readonly #node: NodeProcess;
  readonly #rssMb: number[] = [];
  readonly #descriptors: number[] = [];

  /** The node must not have started yet. */
  constructor(node: NodeProcess) {
    this.#node = node;
    node.permissions = [...node.permissions, `--inspect=${this.inspectorAddress}`, "--v8-flags=--expose-gc"];
  }

  /** Returns the sample as text. */
  sample(): string {
    this.#rssMb.push(Math.round(this.#node.memoryMb("VmRSS")));
    this.#descriptors.push([...Deno.readDirSync(`/proc/${this.#node.pid}/fd`)].length);
    return `RSS ${this.#rssMb.at(-1)} MB, ${this.#descriptors.at(-1)} descriptors`;
  }

  async endPeriod(): Promise<void> {
    this.periods.push({
      rssMb: median(this.#rssMb.splice(0)),
      liveHeapMb: await this.#measureLiveHeapMb(),
      descriptors: median(this.#descriptors.splice(0)),
    });
  }

  /** Includes buffers. Finds leaks that are too small for RSS, but forces a collection, so it is used rarely. */
  async #measureLiveHeapMb(): Promise<number> {
    const [target] = await (await fetch(`http://${this.inspectorAddress}/json`)).json();
    const socket = new WebSocket(target.webSocketDebuggerUrl);
    const options = { signal: AbortSignal.timeout(WAIT_TIMEOUT_MS) };
    await once(socket, "open", options);
    // The second collection waits for the first to finish freeing buffers.
    const params = { expression: "gc(), gc(), Deno.memoryUsage()", returnByValue: true };
    socket.send(JSON.stringify({ id: 1, method: "Runtime.evaluate", params }));
    const [{ data }] = await once(socket, "message", options);
    socket.close();
    const { heapUsed, external } = JSON.parse(data).result.result.value;
    return Number(((heapUsed + external) / 2 ** 20).toFixed(1));
  }
}

function median(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[Math.floor(values.length / 2)] ?? NaN;
}
