/**
 * Makes pictures of a cluster, one after the other. It knows some nodes from the start and asks the members that they
 * name. It does nothing between two pictures.
 *
 * @module
 */
import { nameOf } from "../../client/mod.ts";
import type { ClusterAdviser } from "../explain/advice.ts";
import { newestConfiguration, type NodeReport, type Target } from "../explain/cluster_reports.ts";
import { AskedNode, type AskingOptions } from "./polled_node.ts";
import { pictureOf } from "./overview_builder.ts";
import type { Picture } from "./overview.ts";

/** A picture does not wait longer for a node: one that does not answer would make all of them late. */
const PATIENCE_MS = 300;
/** After this time, a healthy follower has the entries that its leader had before. */
const CATCH_UP_MS = 200;

export interface ClusterWatcherOptions extends AskingOptions {
  /** The nodes to begin with. */
  readonly targets: readonly Target[];
  /** The time of day, in ms since 1970. */
  readonly wallNow: () => number;
  /** The words for advice in the sentences of a picture. By default they name no command. */
  readonly advise?: ClusterAdviser | undefined;
}

export class ClusterWatcher {
  readonly #options: ClusterWatcherOptions;
  /** By the address. */
  readonly #nodes = new Map<string, AskedNode>();
  #isClosed = false;
  #last: Picture | undefined;
  /** What the nodes reported for the last picture. */
  #earlier: readonly NodeReport[] = [];
  #next: Promise<Picture> | undefined;

  constructor(options: ClusterWatcherOptions) {
    this.#options = options;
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
    return [...this.#nodes.values()].flatMap(({ answer }) =>
      answer === undefined
        ? []
        : { node: answer.report.node, cluster: answer.host.clusterId, clusterUid: answer.host.clusterUid }
    );
  }

  /** Closes all connections. */
  close(): void {
    this.#isClosed = true;
    for (const node of this.#nodes.values()) node.close();
    this.#nodes.clear();
  }

  async #look(): Promise<Picture> {
    const { platform, wallNow, targets, advise } = this.#options;
    if (this.#earlier.length === 0) {
      // During writes followers always lack the newest entries. Only a second look shows which of them lag.
      this.#earlier = reportsOf(await this.#ask());
      await this.#within(CATCH_UP_MS, new Promise(() => {}));
    }
    const asked = await this.#ask();
    const picture = pictureOf(asked, {
      atMs: platform.now(),
      wallMs: wallNow(),
      configured: targets.flatMap(({ node }) => node ?? []),
      earlier: this.#earlier,
    }, advise);
    this.#earlier = reportsOf(asked);
    return this.#last = picture;
  }

  /** Asks all nodes; and again, if the first answers name members that nobody knew. */
  async #ask(): Promise<readonly AskedNode[]> {
    let asked: readonly AskedNode[] = [];
    for (let wanted = this.#wanted(); wanted.length > asked.length; wanted = this.#wanted()) {
      asked = wanted;
      await this.#within(PATIENCE_MS, Promise.all(asked.map((node) => node.ask())));
    }
    this.#forgetOthers(asked);
    return asked;
  }

  /** The nodes that were known from the start, and the members; each once. */
  #wanted(): AskedNode[] {
    const { targets } = this.#options;
    const reports = reportsOf([...this.#nodes.values()]);
    const members = (newestConfiguration(reports)?.members ?? []).map(({ id, host, clientPort }): Target => (
      { node: id, address: { host, port: clientPort } }
    ));
    const answered = new Set(
      targets.flatMap(({ address }) => this.#nodes.get(nameOf(address))?.answer?.report.node ?? []),
    );
    const others = members.filter(({ node }) => node === undefined || !answered.has(node));
    const byName = new Map([...targets, ...others].map((target) => [nameOf(target.address), target]));
    return [...byName].map(([name, target]) => {
      const known = this.#nodes.get(name) ?? new AskedNode(target, this.#options);
      this.#nodes.set(name, known);
      return known;
    });
  }

  #forgetOthers(asked: readonly AskedNode[]): void {
    for (const [name, node] of this.#nodes) {
      if (asked.includes(node)) continue;
      node.close();
      this.#nodes.delete(name);
    }
  }

  async #within(limitMs: number, done: Promise<unknown>): Promise<void> {
    const late = Promise.withResolvers<void>();
    const cancel = this.#options.platform.after(limitMs, late.resolve);
    await Promise.race([done, late.promise]);
    cancel();
  }
}

function reportsOf(nodes: readonly AskedNode[]): NodeReport[] {
  return nodes.flatMap(({ answer }) => answer?.report ?? []);
}
