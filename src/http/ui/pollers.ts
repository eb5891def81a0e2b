/**
 * Looks at the cluster for those who have the page open. They see with their own tokens, so each token has a watcher; it
 * ends when nobody has asked it for a while.
 *
 * @module
 */
import type { ClientPlatform } from "../../client/mod.ts";
import type { ClusterAdviser } from "../../diagnostics/explain/advice.ts";
import type { Target } from "../../diagnostics/explain/cluster_reports.ts";
import { ClusterWatcher, type Picture } from "../../diagnostics/overview/mod.ts";

/** However many visitors look, the nodes are asked once in this time. */
const MAX_AGE_MS = 500;
const IDLE_MS = 10_000;
const MAX_WATCHERS = 16;

interface Entry {
  readonly watcher: ClusterWatcher;
  cancelEnd: () => void;
}

export class Watchers {
  readonly #self: Target;
  readonly #platform: ClientPlatform;
  readonly #advise: ClusterAdviser | undefined;
  /** By token; the watchers that were asked last come last. */
  readonly #entries = new Map<string, Entry>();

  /** @param self the node that has the page */
  constructor(self: Target, platform: ClientPlatform, advise?: ClusterAdviser) {
    this.#self = self;
    this.#platform = platform;
    this.#advise = advise;
  }

  look(token = ""): Promise<Picture> {
    const entry = this.#entries.get(token) ?? { watcher: this.#begin(token), cancelEnd: () => {} };
    entry.cancelEnd();
    entry.cancelEnd = this.#platform.after(IDLE_MS, () => this.#end(token));
    this.#entries.delete(token);
    this.#entries.set(token, entry);
    for (const oldest of this.#entries.keys()) if (this.#entries.size > MAX_WATCHERS) this.#end(oldest);
    return entry.watcher.look(MAX_AGE_MS);
  }

  close(): void {
    for (const token of this.#entries.keys()) this.#end(token);
  }

  #begin(token: string): ClusterWatcher {
    return new ClusterWatcher({
      targets: [this.#self],
      platform: this.#platform,
      insecure: true, // the node's configuration decides whether traffic between members uses TLS
      wallNow: Date.now,
      advise: this.#advise,
      ...(token === "" ? {} : { token }),
    });
  }

  #end(token: string): void {
    const entry = this.#entries.get(token);
    entry?.cancelEnd();
    entry?.watcher.close();
    this.#entries.delete(token);
  }
}
