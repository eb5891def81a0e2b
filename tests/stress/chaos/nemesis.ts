/**
 * Injects random faults until stopped, like Jepsen's nemesis. Fault groups run concurrently, and each injects
 * one fault at a time: the leader can be killed during a partition, but a node is never paused and killed
 * simultaneously.
 *
 * The seed determines the random choices but not real timing, so runs are only approximately reproducible.
 *
 * @module
 */
import { Random } from "../../../sim/platform/random.ts";
import type { NodeCluster } from "../../support/processes/cluster.ts";
import type { Fault } from "./faults.ts";
import { sleep } from "../../support/waiting.ts";

export interface NemesisOptions {
  readonly cluster: NodeCluster;
  readonly seed: number;
  readonly faultGroups: Readonly<Record<string, readonly Fault[]>>;
}

/** Delay between two faults of a group. */
const FAULT_INTERVAL_MS = { min: 100, max: 1_500 };

export class Nemesis {
  /** Number of injections, by fault name. */
  readonly counts = new Map<string, number>();
  readonly #options: NemesisOptions;
  readonly #stop = new AbortController();
  readonly #loops: Promise<void>[];

  constructor(options: NemesisOptions) {
    this.#options = options;
    this.#loops = Object.entries(options.faultGroups).filter(([, faults]) => faults.length > 0)
      .map(([name, faults]) => this.#run(faults, new Random(options.seed, `nemesis ${name}`)));
    // Avoid an unhandled rejection; stop() rethrows.
    for (const loop of this.#loops) loop.catch(() => {});
  }

  /**
   * Heals all active faults. Rejects if injecting or healing failed, for example if a node did not restart.
   */
  async stop(): Promise<void> {
    this.#stop.abort();
    await Promise.all(this.#loops);
  }

  async #run(faults: readonly Fault[], random: Random): Promise<void> {
    const wait = (ms: number) => sleep(ms, this.#stop.signal);
    const weighted = faults.flatMap((fault) => Array<Fault>(fault.weight).fill(fault));
    for (;;) {
      await wait(random.between(FAULT_INTERVAL_MS.min, FAULT_INTERVAL_MS.max));
      if (this.#stop.signal.aborted) return;
      const { name, inject } = random.pick(weighted);
      this.counts.set(name, (this.counts.get(name) ?? 0) + 1);
      await inject(this.#options.cluster, random, wait);
    }
  }
}
