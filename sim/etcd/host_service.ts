/**
 * The service layer (`src/service`) of a simulated node. Simulated clients call it directly, whereas a real
 * node exposes it through its HTTP server.
 *
 * @module
 */
import type { RevisionEvent } from "../../src/calls/mod.ts";
import type { Process } from "../platform/mod.ts";
import { EventCache, ReplicaReader } from "../../src/service/mod.ts";
import type { MutantHooks } from "../mutant.ts";
import { VirtualClientPlatform } from "../workload/library_platform.ts";
import type { RequestDispatcher } from "../../src/service/requests/mod.ts";

export class HostService {
  readonly platform: VirtualClientPlatform;
  readonly reader: ReplicaReader;
  readonly events = new EventCache<RevisionEvent & { length: number }>(() => this.platform.now());
  readonly hooks: MutantHooks;
  /** The log index of the last write that this service acknowledged. */
  acknowledgedIndex = 0;

  constructor(node: RequestDispatcher, process: Process, hooks: MutantHooks) {
    const platform = this.platform = new VirtualClientPlatform(process);
    this.hooks = hooks;
    hooks.dispatcher?.(node);
    // Promises continue between the process's iterations, so their requests must start one.
    const write = node.write.bind(node);
    const readIndex = node.readIndex.bind(node);
    node.write = (...args) => process.handle(() => write(...args));
    node.readIndex = (onDone) => {
      let isWaiting = () => false;
      process.handle(() => isWaiting = readIndex(onDone));
      return () => isWaiting();
    };
    // A reader that had to wait resolves its promise from the node's own timer.
    const runReader = node.scheduler.runReader.bind(node.scheduler);
    node.scheduler.runReader = (gate, priority, work) =>
      runReader(gate, priority, () => {
        platform.hasPendingEvents = true;
        work();
      });
    this.reader = new ReplicaReader(node, {
      now: platform.now,
      random: () => process.random(),
      randomBytes: (count) => process.randomBytes(count),
      after: (delayMs, run) => platform.after(delayMs, run),
      soon: (run) => this.#run(run),
    });
  }

  /**
   * Runs `task` in the node's process and returns its result. The promise never settles if the process dies
   * first.
   */
  call<Result>(task: () => Promise<Result>): Promise<Result> {
    return new Promise((resolve) => this.#run(() => resolve(Promise.try(task))));
  }

  #run(run: () => void): void {
    this.platform.process.handle(() => {
      this.platform.hasPendingEvents = true;
      run();
    });
  }
}
