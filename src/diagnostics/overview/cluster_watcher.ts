/**
 * Builds overviews of a cluster on demand, for the dashboard and `status --watch`. It is idle between calls.
 *
 * @module
 */
import type { ClientPlatform } from "../../client/mod.ts";
import type { ClusterAdviser } from "../explain/advice.ts";
import {
  CATCH_UP_MS,
  ClusterPoller,
  MAX_WAIT_MS,
  type NodeReport,
  type Target,
} from "../explain/cluster_reports.ts";
import type { Asking } from "../explain/polled_node.ts";
import { pictureOf } from "./overview_builder.ts";
import type { Picture } from "./overview.ts";

export interface ClusterWatcherOptions extends Pick<Asking, "token" | "insecure"> {
  readonly platform: ClientPlatform;
  /** The nodes to begin with. */
  readonly targets: readonly Target[];
  /** The time of day, in ms since 1970. */
  readonly wallNow: () => number;
  /** The words for advice in the sentences of a picture. By default they name no command. */
  readonly advise?: ClusterAdviser | undefined;
}

export class ClusterWatcher {
  readonly #options: ClusterWatcherOptions;
  readonly #poller: ClusterPoller;
  #isClosed = false;
  #last: Picture | undefined;
  /** What the nodes reported for the last picture. */
  #reports: readonly NodeReport[] = [];
  #next: Promise<Picture> | undefined;

  constructor(options: ClusterWatcherOptions) {
    this.#options = options;
    const { targets, platform, token, insecure } = options;
    this.#poller = new ClusterPoller(targets, {
      platform,
      token,
      insecure,
      timeoutMs: MAX_WAIT_MS,
      live: true,
    });
  }

  /** A picture that is at most so old; all who ask meanwhile get the same. */
  look(maxAgeMs = 0): Promise<Picture> {
    const last = this.#last;
    if (last !== undefined && this.#options.platform.now() - last.atMs < maxAgeMs) {
      return Promise.resolve(last);
    }
    return this.#next ??= this.#look().finally(() => {
      this.#next = undefined;
      if (this.#isClosed) this.close(); // a look that was under way has connected again
    });
  }

  /** What the nodes that answer say of their clusters. A picture names only one. */
  get clusters(): { readonly node: number; readonly cluster: string; readonly clusterUid: string }[] {
    return this.#reports.map(({ node, clusterId, clusterUid }) => ({ node, cluster: clusterId, clusterUid }));
  }

  /** Closes all connections. */
  close(): void {
    this.#isClosed = true;
    this.#poller[Symbol.dispose]();
  }

  async #look(): Promise<Picture> {
    const { platform, wallNow, advise } = this.#options;
    if (this.#reports.length === 0) {
      // Under write load every follower lacks the newest entries. Only a second poll shows which ones lag.
      await this.#poller.poll();
      await new Promise<void>((resolve) => platform.after(CATCH_UP_MS, resolve));
    }
    const cluster = await this.#poller.poll();
    this.#reports = cluster.reports;
    return this.#last = pictureOf(cluster, { atMs: platform.now(), wallMs: wallNow() }, advise);
  }
}
