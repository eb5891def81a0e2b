/**
 * Programs with the real client library in a simulated world. It returns promises, so that whoever lets time pass gives them
 * their turns: as many as they want after each event that has told a client something, and always as many.
 *
 * @module
 */
import { encodePacket, type Packet, PacketReader } from "../../packraft/mod.ts";
import {
  type ByteStream,
  type ClientPlatform,
  DraftyClient,
  OutcomeUnknownError,
  type ServerAddress,
} from "../../src/client/mod.ts";
import type { ByteStream as NodeStream } from "../../src/node/platform.ts";
import type { Process } from "../../src/platform/virtual/process.ts";
import { Random } from "../../src/platform/virtual/random.ts";
import { planOf } from "../../src/sim/actions.ts";
import { addressAt } from "../../src/sim/beginnings.ts";
import { type Failure, failureOf, judgeHistory } from "../../src/sim/run.ts";
import { settingsOf, type SettingsOverride } from "../../src/sim/settings.ts";
import { Violation } from "../../src/sim/violation.ts";
import { World } from "../../src/sim/world.ts";

/** So many promises hang on one another, at most, between an event and what a client makes of it. */
const PROMISES_DEEP = 40;
/** How long a client may take to write something when all nodes are well. */
const SERVICE_LIMIT_MS = 20_000;

/** A bug in the client, as it shows on the wire. */
export interface ClientBug {
  /** What is sent instead. */
  readonly request?: (packet: Packet) => Packet;
  /** What is understood instead; `asked` is what it answers. */
  readonly response?: (packet: Packet, asked: string | undefined) => Packet;
}

export interface LibraryRun {
  readonly failure: Failure | undefined;
  readonly done: number;
  readonly unknown: number;
  readonly refused: number;
}

/** Runs a seed with the client library in the place of the simulator's own clients. */
export async function runWithLibrary(
  seed: number,
  override: SettingsOverride = {},
  bug: ClientBug = {},
): Promise<LibraryRun> {
  const settings = settingsOf(seed, override);
  const world = new World({ seed, settings });
  const clients = Array.from(
    { length: settings.clients },
    (_, i) => new LibraryClient(i + 1, seed, world, bug),
  );
  for (const { atMs, fault } of planOf(seed, settings)) world.queue.at(atMs, () => world.apply(fault));
  const advance = async (untilMs: number, isReached: () => boolean = () => false) => {
    while (!isReached() && world.step(untilMs)) for (const client of clients) await client.settle();
  };
  let violation: unknown;
  try {
    for (const client of clients) void client.work();
    await advance(settings.safetyMs);
    for (const client of clients) client.isStopped = true;
    world.healCore(world.nodes);
    await advance(world.queue.nowMs + SERVICE_LIMIT_MS, () => clients.every(({ isIdle }) => isIdle));
    const served = clients.map((client) => client.proveService());
    await advance(world.queue.nowMs + SERVICE_LIMIT_MS, () => clients.every(({ isServed }) => isServed));
    void Promise.allSettled(served);
    if (!clients.every(({ isServed }) => isServed)) {
      throw new Violation("availability", `a client wrote nothing within ${SERVICE_LIMIT_MS} ms`);
    }
  } catch (error) {
    violation = error;
  }
  const failure = failureOf(world, () => {
    if (violation !== undefined) throw violation;
    judgeHistory(world);
  });
  for (const client of clients) client.close();
  const sum = (what: "done" | "unknown" | "refused") =>
    clients.reduce((all, { counts }) => all + counts[what], 0);
  return { failure, done: sum("done"), unknown: sum("unknown"), refused: sum("refused") };
}

class LibraryClient {
  readonly counts = { done: 0, unknown: 0, refused: 0 };
  isStopped = false;
  isServed = false;
  #underWay = 0;
  #valueCount = 0;
  readonly #id: number;
  readonly #world: World;
  readonly #random: Random;
  readonly #platform: VirtualClientPlatform;
  readonly #client: DraftyClient;

  constructor(id: number, seed: number, world: World, bug: ClientBug) {
    this.#id = id;
    this.#world = world;
    this.#random = new Random(seed, `library client ${id}`);
    this.#platform = new VirtualClientPlatform(world.process(0, `client ${id}`), bug);
    const clientId = new Uint8Array(16);
    new DataView(clientId.buffer).setUint32(0, id);
    this.#client = new DraftyClient({
      servers: world.machines.map(({ port }) => ({ host: "sim", port: addressAt(port).clientPort })),
      platform: this.#platform,
      attemptTimeoutMs: 400,
      clientId,
    });
  }

  get isIdle(): boolean {
    return this.#underWay === 0;
  }

  /** Gives promises their turns. */
  async settle(): Promise<void> {
    while (this.#platform.isTold) {
      this.#platform.isTold = false;
      for (let i = 0; i < PROMISES_DEEP; i++) await undefined;
      this.#platform.process.take(() => {});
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
    while (!this.isServed) this.isServed = await this.#put("probe");
  }

  close(): void {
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

  /** Whoever says that nothing was done must be right: the call is taken out of the history. */
  async #call(id: number, run: () => Promise<void>): Promise<boolean> {
    this.#underWay++;
    try {
      await run();
      this.counts.done++;
      return true;
    } catch (error) {
      if (error instanceof OutcomeUnknownError) this.counts.unknown++;
      else {
        this.counts.refused++;
        this.#world.history.drop(id);
      }
      return false;
    } finally {
      this.#underWay--;
    }
  }
}

class VirtualClientPlatform implements ClientPlatform {
  readonly process: Process;
  readonly #bug: ClientBug;
  /** Whether something was told that promises may wait for. */
  isTold = true;

  constructor(process: Process, bug: ClientBug) {
    this.process = process;
    this.#bug = bug;
  }

  now = () => this.process.now();
  random = () => this.process.random();

  after(delayMs: number, run: () => void): () => void {
    return this.process.after(delayMs, () => {
      this.isTold = true;
      run();
    });
  }

  connect({ host, port }: ServerAddress, signal: AbortSignal): Promise<ByteStream> {
    return new Promise((resolve, reject) => {
      const cancel = this.process.connect(host, port, {
        opened: (stream) => {
          this.isTold = true;
          resolve(new PromisedStream(stream, this.#bug, () => this.isTold = true));
        },
        failed: (error) => {
          this.isTold = true;
          reject(error);
        },
      });
      signal.addEventListener("abort", cancel);
    });
  }
}

/** A stream of the virtual platform as the client library wants it. */
class PromisedStream implements ByteStream {
  readonly #stream: NodeStream;
  readonly #bug: ClientBug;
  #read = Promise.withResolvers<number | null>();
  #write = Promise.withResolvers<number>();
  #writtenBytes = 0;
  /** The types of all requests, by their transaction ids. */
  readonly #asked = new Map<string, string>();
  #buffer: Uint8Array = new Uint8Array();

  constructor(stream: NodeStream, bug: ClientBug, told: () => void) {
    this.#stream = stream;
    this.#bug = bug;
    stream.begin({
      came: (byteCount) => {
        told();
        this.#read.resolve(byteCount === null ? null : this.#changed(byteCount));
      },
      taken: () => {
        told();
        this.#write.resolve(this.#writtenBytes);
      },
      ended: (error) => {
        told();
        for (const { promise, reject } of [this.#read, this.#write]) {
          promise.catch(() => {});
          reject(error);
        }
      },
    });
  }

  read(buffer: Uint8Array): Promise<number | null> {
    this.#read = Promise.withResolvers();
    this.#buffer = buffer;
    this.#stream.read(buffer);
    return this.#read.promise;
  }

  write(bytes: Uint8Array): Promise<number> {
    this.#write = Promise.withResolvers();
    this.#writtenBytes = bytes.length;
    this.#stream.write(changedFrames(bytes, (packet) => {
      if ("transactionId" in packet.envelope) {
        this.#asked.set(packet.envelope.transactionId, packet.message.type);
      }
      return this.#bug.request?.(packet) ?? packet;
    }));
    return this.#write.promise;
  }

  close(): void {
    this.#stream.close();
  }

  #changed(byteCount: number): number {
    const { response } = this.#bug;
    if (response === undefined) return byteCount;
    const changed = changedFrames(
      this.#buffer.slice(0, byteCount),
      (packet) =>
        response(
          packet,
          "transactionId" in packet.envelope ? this.#asked.get(packet.envelope.transactionId) : undefined,
        ),
    );
    this.#buffer.set(changed);
    return changed.length;
  }
}

/** Answers in a simulated world are short, and come whole. */
function changedFrames(bytes: Uint8Array, change: (packet: Packet) => Packet): Uint8Array {
  const reader = new PacketReader({ copiesPackets: true });
  reader.push(bytes);
  const frames: Uint8Array[] = [];
  for (let packet = reader.next(); packet !== undefined; packet = reader.next()) {
    frames.push(encodePacket(change(packet)));
  }
  return new Uint8Array(frames.flatMap((frame) => [...frame]));
}
