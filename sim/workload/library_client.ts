/**
 * A simulated application that uses the client's promise API and records its operations in the history.
 *
 * @module
 */
import { ClientError, OutcomeUnknownError, RpcClient } from "../../src/client/mod.ts";
import { Random } from "../platform/mod.ts";
import { addressAt, firstPort } from "../bootstrap.ts";
import { VirtualClientPlatform } from "./library_platform.ts";
import type { World } from "../world.ts";

export class LibraryClient {
  readonly counts = { ok: 0, unknown: 0 };
  #isStopped = false;
  #isProbing = false;
  #isClosed = false;
  #inFlight = 0;
  #valueCount = 0;
  readonly #id: number;
  readonly #world: World;
  readonly #random: Random;
  readonly platform: VirtualClientPlatform;
  #client: RpcClient;

  constructor(id: number, seed: number, world: World) {
    this.#id = id;
    this.#world = world;
    this.#random = new Random(seed, `library client ${id}`);
    this.platform = new VirtualClientPlatform(world.process(`client ${id}`));
    this.#client = this.#connect(0);
  }

  #connect(start: number): RpcClient {
    const clientId = new Uint8Array(16).fill(start);
    new DataView(clientId.buffer).setUint32(0, this.#id);
    return new RpcClient({
      servers: this.#world.hosts.map(({ port }) => ({ host: "sim", port: addressAt(port).clientPort })),
      platform: this.platform,
      attemptTimeoutMs: 400,
      clientId,
    });
  }

  start(): void {
    void this.#work();
  }

  stop(): void {
    this.#isStopped = true;
  }

  get unmetGoal(): string | undefined {
    return this.#isProbing ? "complete a write" : this.#inFlight > 0 ? "finish its calls" : undefined;
  }

  /** Issues operations sequentially until stopped. */
  async #work(): Promise<void> {
    const { keys, thinkMs } = this.#world.settings;
    while (!this.#isStopped) {
      await new Promise<void>((resolve) => this.platform.after(this.#random.next() * 2 * thinkMs, resolve));
      const key = `k${this.#random.below(keys)}`;
      if (this.#random.chance(0.5)) await this.#get(key);
      else if (this.#random.chance(0.7)) await this.#put(key);
      else await Promise.all([this.#put(key), this.#put(`k${this.#random.below(keys)}`)]); // batched
    }
  }

  /** Writes until it succeeds, unless no member is left at an address that this client knows. */
  async probeAvailability(): Promise<void> {
    const configurations = this.#world.activeConfigurations();
    this.#isProbing = this.#world.hosts.some(({ id, port, isUp }) =>
      isUp && port === firstPort(id) &&
      configurations.every(({ members }) => members.some((member) => member.id === id))
    );
    // A client pins the first cluster uid it sees. That may be an impostor's, so create a new client.
    if ("impostor" in this.#world.faultCounts) {
      this.#client.close();
      this.#client = this.#connect(1);
    }
    this.platform.hasPendingEvents = true;
    while (this.#isProbing && !this.#isClosed) this.#isProbing = !await this.#put("probe");
  }

  close(): void {
    this.#isClosed = this.#isStopped = true;
    this.#client.close();
  }

  async #put(key: string): Promise<boolean> {
    const input = `v${this.#id}.${++this.#valueCount}`;
    const id = this.#world.history.invoke({ client: this.#id, key, kind: "put", input });
    return await this.#call(id, async () => {
      await this.#client.put(key, input);
      this.#world.history.complete(id, undefined);
    });
  }

  async #get(key: string): Promise<boolean> {
    const id = this.#world.history.invoke({ client: this.#id, key, kind: "get" });
    return await this.#call(id, async () => {
      const value = await this.#client.get(key);
      this.#world.history.complete(id, value && new TextDecoder().decode(value));
    });
  }

  /**
   * Runs the call for the history operation `id`, and returns whether it succeeded. A call reported as not
   * applied is dropped from the history, so any visible effect of it is a violation.
   */
  async #call(id: number, run: () => Promise<void>): Promise<boolean> {
    this.#inFlight++;
    try {
      await run();
      this.counts.ok++;
      return true;
    } catch (error) {
      if (error instanceof OutcomeUnknownError) this.counts.unknown++;
      else if (error instanceof ClientError) this.#world.history.drop(id);
      else throw error;
      return false;
    } finally {
      this.#inFlight--;
    }
  }
}
