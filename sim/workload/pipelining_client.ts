/**
 * A simulated application that makes bursts of writes through the public client and awaits none of them, as
 * event listeners do. Some calls time out early or are aborted. `OrderChecker` checks the result.
 *
 * @module
 */
import { LEVEL } from "../../packraft/mod.ts";
import { type CallOptions, type Client, ClientError, createClient } from "../../src/client/mod.ts";
import { labelCall } from "../checkers/order_checker.ts";
import { Violation } from "../checkers/violation.ts";
import { Random } from "../platform/mod.ts";
import type { World } from "../world.ts";
import { VirtualClientPlatform } from "./library_platform.ts";

const MEAN_PAUSE_MS = 150;
const MAX_BURST = 4;
const MAX_IN_FLIGHT = 24;
/** The longest time after which an impatient call times out or is aborted. */
const MAX_PATIENCE_MS = 600;
const ABORTED = new Error("aborted by the application");

export class PipeliningClient {
  readonly counts = { ok: 0, unknown: 0 };
  readonly platform: VirtualClientPlatform;
  readonly #id: number;
  readonly #world: World;
  readonly #random: Random;
  /** The current client, its name in labels, and the connection settings that it started with, as JSON. */
  #current: { readonly client: Client; readonly name: string; readonly configuration: string } | undefined;
  #callCount = 0;
  #inFlight = 0;
  #isStopped = false;
  /** Set if a call has thrown anything but a documented error. */
  #crash: Violation | undefined;

  constructor(id: number, seed: number, world: World) {
    this.#id = id;
    this.#world = world;
    this.#random = new Random(seed, `pipelining client ${id}`);
    this.platform = new VirtualClientPlatform(world.process(`client ${id}`));
  }

  start(): void {
    this.platform.after(this.#random.next() * 2 * MEAN_PAUSE_MS, () => {
      if (this.#isStopped) return;
      const count = Math.min(1 + this.#random.below(MAX_BURST), MAX_IN_FLIGHT - this.#inFlight);
      this.#maybeConnect();
      for (let i = 0; i < count; i++) void this.#call();
      this.start();
    });
  }

  stop(): void {
    this.#isStopped = true;
  }

  get unmetGoal(): string | undefined {
    if (this.#crash !== undefined) throw this.#crash;
    return this.#inFlight > 0 ? "finish its calls" : undefined;
  }

  /** Creates a client once the cluster keeps the order, and another when a node has moved. */
  #maybeConnect(): void {
    const { servers, clusterUid } = this.#world.clientConfiguration();
    const configuration = JSON.stringify({ servers, clusterUid });
    const hasLevel = this.#world.checker.featureLevel >= LEVEL.orderedWrites;
    if (configuration === this.#current?.configuration || clusterUid === "" || !hasLevel) return;
    void this.#current?.client.close();
    const options = {
      platform: this.platform,
      cluster: { uid: clusterUid },
      attemptTimeoutMs: 400,
      timeoutMs: 3_000,
    };
    const client = createClient({ servers: this.#random.shuffled(servers), ...options });
    this.#current = { client, name: `${this.#id}.${this.#callCount}`, configuration };
  }

  async #call(): Promise<void> {
    if (this.#current === undefined) return;
    const { client, name } = this.#current;
    const label = labelCall(name, ++this.#callCount);
    const key = `pipeline-${this.#id}`;
    const options = this.#chooseLimits();
    const roll = this.#random.next();
    this.#inFlight++;
    try {
      if (roll < 0.6) await client.put(key, label, options);
      else if (roll < 0.8) await client.delete(`${key} ${label}`, options);
      else await client.atomic().set(key, label).commit(options);
      this.counts.ok++;
    } catch (error) {
      this.counts.unknown++;
      if (error instanceof ClientError || error === ABORTED) return;
      this.#crash ??= new Violation("no-crash", `client ${this.#id} failed with ${error}`);
    } finally {
      this.#inFlight--;
    }
  }

  /** Most calls have no options, so that their puts are batched. */
  #chooseLimits(): CallOptions | undefined {
    const roll = this.#random.next();
    if (roll < 0.8) return undefined;
    const timeoutMs = 1 + this.#random.below(MAX_PATIENCE_MS);
    if (roll < 0.9) return { timeoutMs };
    const controller = new AbortController();
    this.platform.after(timeoutMs, () => controller.abort(ABORTED));
    return { signal: controller.signal };
  }
}
