/**
 * A program that uses the real client library in a simulated world. What it sees goes into the history.
 *
 * @module
 */
import { ClientError, OutcomeUnknownError, RpcClient } from "../../client/mod.ts";
import { Random } from "../../platform/virtual/mod.ts";
import { addressAt } from "../bootstrap.ts";
import { VirtualClientPlatform } from "./library_platform.ts";
import type { World } from "../world.ts";

/** The longest chain of promises between an event and what a client makes of it. */
const PROMISES_DEEP = 40;

export class LibraryClient {
  readonly counts = { ok: 0, unknown: 0 };
  isStopped = false;
  isServed = false;
  #isClosed = false;
  #underWay = 0;
  #valueCount = 0;
  readonly #id: number;
  readonly #world: World;
  readonly #random: Random;
  readonly #platform: VirtualClientPlatform;
  #client: RpcClient;

  constructor(id: number, seed: number, world: World) {
    this.#id = id;
    this.#world = world;
    this.#random = new Random(seed, `library client ${id}`);
    this.#platform = new VirtualClientPlatform(world.process(`client ${id}`));
    this.#client = this.#connect(0);
  }

  #connect(start: number): RpcClient {
    const clientId = new Uint8Array(16).fill(start);
    new DataView(clientId.buffer).setUint32(0, this.#id);
    return new RpcClient({
      servers: this.#world.machines.map(({ port }) => ({ host: "sim", port: addressAt(port).clientPort })),
      platform: this.#platform,
      attemptTimeoutMs: 400,
      clientId,
    });
  }

  get isIdle(): boolean {
    return this.#underWay === 0;
  }

  /** Whether something was told that promises may wait for. */
  get isTold(): boolean {
    return this.#platform.isTold;
  }

  /** Gives promises their turns: as many as they want, and always as many. */
  async settle(): Promise<void> {
    while (this.#platform.isTold) {
      this.#platform.isTold = false;
      for (let i = 0; i < PROMISES_DEEP; i++) await undefined;
      this.#platform.process.handle(() => {});
    }
  }

  /** One thing after the other, until it is stopped. */
  async work(): Promise<void> {
    const { keys, thinkMs } = this.#world.settings;
    while (!this.isStopped) {
      await new Promise<void>((resolve) => this.#platform.after(this.#random.next() * 2 * thinkMs, resolve));
      const key = `k${this.#random.below(keys)}`;
      if (this.#random.chance(0.5)) await this.#get(key);
      else if (this.#random.chance(0.7)) await this.#put(key);
      else await Promise.all([this.#put(key), this.#put(`k${this.#random.below(keys)}`)]); // they travel together
    }
  }

  async proveService(): Promise<void> {
    // A client holds on to the first uid that it hears. That may be an impostor's: then its program has to start anew.
    if ("impostor" in this.#world.faultCounts) {
      this.#client.close();
      this.#client = this.#connect(1);
    }
    this.#platform.isTold = true;
    while (!this.isServed && !this.#isClosed) this.isServed = await this.#put("probe");
  }

  close(): void {
    this.#isClosed = this.isStopped = true;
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

  /** A client that says that nothing was done must be right: the call is taken out of the history. */
  async #call(id: number, run: () => Promise<void>): Promise<boolean> {
    this.#underWay++;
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
      this.#underWay--;
    }
  }
}
