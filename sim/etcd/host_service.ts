/**
 * The service of a simulated node. Clients call it directly, where a real node has its HTTP server.
 *
 * @module
 */
import type { RevisionEvent } from "../../src/client/mod.ts";
import type { LocalNode } from "../../src/api/packraft/mod.ts";
import type { Process } from "../platform/mod.ts";
import { EventCache, LocalReplica } from "../../src/service/mod.ts";
import type { MutantHooks } from "../mutant.ts";
import { VirtualClientPlatform } from "../workload/library_platform.ts";

export class HostService {
  readonly platform: VirtualClientPlatform;
  readonly replica: LocalReplica;
  readonly events = new EventCache<RevisionEvent & { length: number }>(() => this.platform.now());
  readonly hooks: MutantHooks;
  /** The log index of the last write that it acknowledged. */
  acknowledgedIndex = 0;

  constructor(node: LocalNode, process: Process, hooks: MutantHooks) {
    const platform = this.platform = new VirtualClientPlatform(process);
    this.hooks = hooks;
    // Promises continue between the process's iterations, so their requests must start one.
    const original = node.request.bind(node);
    const request = hooks.localRequest?.(original) ?? original;
    node.request = (...args) => process.handle(() => request(...args));
    this.replica = new LocalReplica(node, {
      now: platform.now,
      after: (delayMs, run) => platform.after(delayMs, run),
      soon: (run) => this.#run(run),
    });
  }

  /** Never settles if the process dies first. */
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
