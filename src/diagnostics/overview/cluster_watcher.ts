/**
 * Builds overviews of a cluster on demand, for the dashboard. It is idle between calls.
 *
 * @module
 */
import type { ClientPlatform } from "../../client/mod.ts";
import type { ClusterAdviser } from "../explain/advice.ts";
import {
  CATCH_UP_MS,
  ClusterPoller,
  type ClusterReports,
  MAX_WAIT_MS,
  type Target,
} from "../explain/cluster_reports.ts";
import { type NodeStatus, toNodeStatuses } from "../explain/node_status.ts";
import type { StatusOptions } from "../explain/polled_node.ts";
import { ActivityBuffer } from "./activity_buffer.ts";
import { buildOverview } from "./overview_builder.ts";
import type { Overview } from "./overview.ts";

export interface ClusterWatcherOptions extends Pick<StatusOptions, "token" | "insecure"> {
  readonly platform: ClientPlatform;
  /** The nodes from which discovery starts. */
  readonly targets: readonly Target[];
  /** Unix time in ms. */
  readonly wallNow: () => number;
  /** Overrides the default advice, which mentions no CLI commands. */
  readonly advise?: ClusterAdviser | undefined;
  /**
   * The buffer for the nodes' events and request rates. Pass one to keep them beyond this watcher's lifetime.
   */
  readonly activity?: ActivityBuffer;
}

export class ClusterWatcher {
  readonly #options: ClusterWatcherOptions;
  readonly #poller: ClusterPoller;
  readonly #activity: ActivityBuffer;
  #isClosed = false;
  #last: Overview | undefined;
  /** The reports behind the latest overview. */
  #cluster: ClusterReports | undefined;
  #next: Promise<Overview> | undefined;

  constructor(options: ClusterWatcherOptions) {
    this.#options = options;
    this.#activity = options.activity ?? new ActivityBuffer();
    const { targets, platform, token, insecure } = options;
    this.#poller = new ClusterPoller(targets, {
      platform,
      token,
      insecure,
      timeoutMs: MAX_WAIT_MS,
      live: true,
    });
  }

  /** Returns an overview at most `maxAgeMs` old. Concurrent callers share one poll. */
  getOverview(maxAgeMs = 0): Promise<Overview> {
    const last = this.#last;
    if (last !== undefined && this.#options.platform.now() - last.atMs < maxAgeMs) {
      return Promise.resolve(last);
    }
    return this.#next ??= this.#refresh().finally(() => {
      this.#next = undefined;
      // If the watcher was closed during this poll, close it again: the poll may have opened new connections.
      if (this.#isClosed) this.close();
    });
  }

  /** The status table as of the latest overview. */
  get statuses(): NodeStatus[] {
    return this.#cluster === undefined ? [] : toNodeStatuses(this.#cluster);
  }

  /** Closes all connections. */
  close(): void {
    this.#isClosed = true;
    this.#poller[Symbol.dispose]();
  }

  async #refresh(): Promise<Overview> {
    const { platform, wallNow, advise } = this.#options;
    if (!this.#cluster?.reports.length) {
      // Without earlier reports, poll twice. Under write load every follower lacks the newest entries, so
      // only a second poll shows which followers really lag.
      await this.#poller.poll();
      await new Promise<void>((resolve) => platform.after(CATCH_UP_MS, resolve));
    }
    const cluster = await this.#poller.poll();
    this.#cluster = cluster;
    const activity = this.#activity.merge(cluster.reports);
    return this.#last = buildOverview(cluster, { atMs: platform.now(), wallMs: wallNow() }, advise, activity);
  }
}
