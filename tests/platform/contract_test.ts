/**
 * What a node may rely on, on this machine and in the simulator alike.
 *
 * @module
 */
import { assert, assertEquals, assertGreaterOrEqual, assertThrows } from "@std/assert";
import type { ByteStream, Platform, Port, StreamUser } from "../../src/node/platform.ts";
import { AcceptingPort } from "../../src/platform/deno/net/accepting_port.ts";
import { DenoPlatform } from "../../src/platform/deno/deno_platform.ts";
import type { TlsIdentity } from "../../src/platform/deno/tls/tls.ts";
import { TlsPort } from "../../src/platform/deno/tls/tls_port.ts";
import { SimDisk } from "../../src/platform/virtual/disk.ts";
import { EventQueue } from "../../src/platform/virtual/event_queue.ts";
import { LocalClock } from "../../src/platform/virtual/local_clock.ts";
import { Network } from "../../src/platform/virtual/network.ts";
import { Process } from "../../src/platform/virtual/process.ts";
import { Random } from "../../src/platform/virtual/random.ts";
import { Streams } from "../../src/platform/virtual/streams.ts";
import { WallClock } from "../../src/platform/virtual/wall_clock.ts";
import { FileSystemError } from "../../src/storage/file_system.ts";
import { HOST, pause, testOnLoopback } from "../node/loopback.ts";
import { CLUSTER, identityOf } from "./deno/certificates.ts";

/** More than the sockets of both ends hold. */
const FLOOD_BYTES = 32 * 1024 * 1024;

/** Two processes that can reach each other. */
interface Ground {
  readonly near: Platform;
  readonly far: Platform;
  readonly directory: string;
  /** Does something in a turn of a process. */
  run(platform: Platform, step: () => void): void;
  /** Makes the present turn of the near one take this long. */
  hold(forMs: number): void;
  /** Opens a port of the far one. */
  open(): Promise<{ readonly port: Port; readonly number: number }>;
  /** Lets time pass until `isSo`. */
  until(what: string, isSo: () => boolean): Promise<void>;
  end(): void;
}

/** With an identity, all connections use TLS. */
function denoGround(identity?: TlsIdentity): Ground {
  const platform = new DenoPlatform(identity && ((...place) => identity.connect(...place)));
  const directory = Deno.makeTempDirSync({ prefix: "drafty-contract-" });
  return {
    near: platform,
    far: platform,
    directory,
    run: (_platform, step) => step(),
    hold: (forMs) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, forMs),
    open: () => {
      const listener = Deno.listen({ hostname: HOST, port: 0 });
      const number = listener.addr.port;
      const port = identity === undefined ? new AcceptingPort([listener]) : new TlsPort([listener], identity);
      return Promise.resolve({ port, number });
    },
    until: async (what, isSo) => {
      for (let turn = 0; !isSo(); turn++) {
        assert(turn < 10_000, `did not come about: ${what}`);
        await pause(1);
      }
    },
    end: () => Deno.removeSync(directory, { recursive: true }),
  };
}

/** `loss` is how much the network loses. */
function virtualGround(loss: number): Ground {
  const queue = new EventQueue();
  const random = new Random(1, "contract");
  const calm = { minDelayMs: 0.2, meanDelayMs: 5, duplicate: loss, replayUpToMs: 50 };
  const network = new Network(queue, random, { ...calm, loss, straggle: loss, straggleUpToMs: 50 });
  const streams = new Streams(queue, network);
  const clock = new LocalClock(queue, new WallClock(queue, random, false));
  const [near, far] = [1, 2].map((end) => {
    const files = new SimDisk({ random: random.next });
    return new Process({ end, name: `node ${end}`, files, queue, clock, random, connect: streams.connect });
  }) as [Process, Process];
  return {
    near,
    far,
    directory: "/data",
    run: (platform, step) => (platform === near ? near : far).handle(step),
    hold: (forMs) => near.wait(forMs),
    open: () => Promise.resolve({ port: streams.open(far, 7_001), number: 7_001 }),
    until: (what, isSo) => {
      while (!isSo()) assert(queue.runNext(60_000), `did not come about: ${what}`);
      return Promise.resolve();
    },
    end: () => {},
  };
}

const IDENTITY = await identityOf({ cluster: CLUSTER, node: 1 });

const GROUNDS: Readonly<Record<string, () => Ground>> = {
  "Deno": () => denoGround(),
  "Deno with TLS": () => denoGround(IDENTITY),
  "the simulator": () => virtualGround(0),
  "the simulator with a bad network": () => virtualGround(0.2),
};

function contract(what: string, run: (ground: Ground) => Promise<void>): void {
  for (const [name, open] of Object.entries(GROUNDS)) {
    testOnLoopback(`${name}: ${what}`, async () => {
      const ground = open();
      try {
        await run(ground);
      } finally {
        ground.end();
      }
    });
  }
}

/** Writes down what it is told, and reads on for as long as it wants more. */
class Listener implements StreamUser {
  readonly bytes: number[] = [];
  readonly told: string[] = [];
  byteCount = 0;
  takenCount = 0;
  wantsMore = true;
  readonly stream: ByteStream;
  readonly #buffer: Uint8Array;

  constructor(stream: ByteStream, bufferBytes = 5) {
    this.stream = stream;
    this.#buffer = new Uint8Array(bufferBytes);
    stream.begin(this);
    this.readOn();
  }

  readOn(): void {
    this.stream.read(this.#buffer);
  }

  came(byteCount: number | null): void {
    if (byteCount === null) return void this.told.push("end");
    this.byteCount += byteCount;
    if (this.bytes.length < 100) this.bytes.push(...this.#buffer.subarray(0, Math.min(byteCount, 100)));
    if (this.wantsMore) this.readOn();
  }

  taken(bytesLeft: number): void {
    this.takenCount++;
    if (bytesLeft === 0) this.told.push("taken");
  }

  ended(): void {
    this.told.push("broken");
  }
}

/** Both ends of a connection. */
async function connected(ground: Ground, bufferBytes?: number): Promise<[Listener, Listener, Port]> {
  const { port, number } = await ground.open();
  let near: Listener | undefined;
  let far: Listener | undefined;
  ground.run(ground.far, () => port.begin((stream) => far = new Listener(stream, bufferBytes), () => {}));
  ground.run(ground.near, () => {
    ground.near.connect(HOST, number, {
      opened: (stream) => near = new Listener(stream, bufferBytes),
      failed: (error) => assertEquals(error, undefined),
    });
    assertEquals(near, undefined, "nothing is told before connect() has returned");
  });
  await ground.until("both ends are there", () => near !== undefined && far !== undefined);
  return [near, far, port] as [Listener, Listener, Port];
}

async function pass({ near, run, until }: Ground, delayMs: number): Promise<void> {
  let isLater = false;
  run(near, () => near.after(delayMs, () => isLater = true));
  await until("time passes", () => isLater);
}

async function close({ far, run, until }: Ground, ends: readonly Listener[], port: Port): Promise<void> {
  let isFree = false;
  for (const { stream } of ends) stream.close();
  run(far, () => port.close(() => isFree = true));
  await until("the port is free", () => isFree);
}

contract("time goes on, and a timer rings once, not early, and not at all if it was cancelled", async ({
  near,
  run,
  until,
}) => {
  const rings: string[] = [];
  let beganMs = 0;
  let rangMs = 0;
  run(near, () => {
    beganMs = near.now();
    // First the early one: on a busy machine more than the 20 ms may pass between the two lines.
    near.after(0, () => rings.push("early"));
    near.after(20, () => {
      rings.push("late");
      rangMs = near.now();
    });
    near.after(5, () => rings.push("cancelled"))();
    near.soon(() => rings.push("soon"));
    rings.push("now");
  });
  await until("both have rung", () => rings.includes("late"));
  assertEquals(rings, ["now", "soon", "early", "late"]);
  assertGreaterOrEqual(rangMs - beganMs, 19);
});

contract("a timer that is due can still be cancelled", async (ground) => {
  const { near, run, hold } = ground;
  const rings: string[] = [];
  run(near, () => {
    near.after(5, () => {
      rings.push("first");
      cancel();
    });
    const cancel = near.after(6, () => rings.push("second"));
    hold(20);
  });
  await pass(ground, 50);
  assertEquals(rings, ["first"]);
});

contract(
  "all three clocks go on, and the time of day is in whole milliseconds since 1970",
  async (ground) => {
    const { near } = ground;
    const read = () => [near.now(), near.steadyNow(), near.wallNow()];
    const before = read();
    await pass(ground, 50);
    assertEquals(read().map((ms, at) => ms - (before[at] ?? NaN) >= 40), [true, true, true]);
    assert(Number.isInteger(near.wallNow()) && near.wallNow() > Date.UTC(2001, 0), `${near.wallNow()}`);
  },
);

contract("chance gives numbers from all of [0, 1), and bytes of every value", ({ near }) => {
  // That a value is missing by chance happens once in 10^40 runs.
  const tenths = new Set(Array.from({ length: 1_000 }, () => Math.floor(near.random() * 10)));
  assertEquals([...tenths].toSorted(), [0, 1, 2, 3, 4, 5, 6, 7, 8, 9]);
  const bytes = near.randomBytes(30_000);
  assertEquals([bytes.length, new Set(bytes).size], [30_000, 256]);
  return Promise.resolve();
});

for (const writerSide of ["near", "far"] as const) {
  const readerSide = writerSide === "near" ? "far" : "near";
  contract(
    `what the ${writerSide} end writes comes whole and in order, also if it is read late, and then the end`,
    async (ground) => {
      const [near, far, port] = await connected(ground);
      const [writer, reader] = writerSide === "near" ? [near, far] : [far, near];
      reader.wantsMore = false;
      const sent = Array.from({ length: 90 }, (_, i) => i);
      for (let at = 0; at < sent.length; at += 30) {
        const count = writer.told.length;
        ground.run(ground[writerSide], () => writer.stream.write(new Uint8Array(sent.slice(at, at + 30))));
        await ground.until("it is taken", () => writer.told.length > count);
      }
      ground.run(ground[writerSide], () => writer.stream.close());
      await ground.until("the first bytes come", () => reader.byteCount > 0);
      await pass(ground, 50);
      reader.wantsMore = true;
      ground.run(ground[readerSide], () => reader.readOn());
      await ground.until("the end comes", () => reader.told.length > 0);
      assertEquals([reader.bytes, reader.told, writer.told], [sent, ["end"], ["taken", "taken", "taken"]]);
      await close(ground, [reader], port);
    },
  );
}

contract("a write that waits for a reader breaks when that reader closes", async (ground) => {
  const [near, far, port] = await connected(ground, 256 * 1024);
  far.wantsMore = false;
  ground.run(ground.near, () => near.stream.write(new Uint8Array(FLOOD_BYTES)));
  await ground.until("some of it comes", () => far.byteCount > 0);
  ground.run(ground.far, () => far.stream.close());
  await ground.until("the writer is told", () => near.told.includes("broken"));
  assertEquals(near.told.filter((what) => what !== "end"), ["broken"]);
  await close(ground, [near], port);
});

contract(
  "a connection that was cancelled tells nothing, and does not stay open at the other end",
  async (ground) => {
    const { port, number } = await ground.open();
    const told: string[] = [];
    const accepted: Listener[] = [];
    ground.run(ground.far, () => port.begin((stream) => accepted.push(new Listener(stream)), () => {}));
    ground.run(ground.near, () => {
      ground.near.connect(HOST, number, {
        opened: () => told.push("opened"),
        failed: () => told.push("failed"),
      })();
    });
    await pass(ground, 200);
    await ground.until("the other end is told", () => accepted.every((end) => end.told.length > 0));
    assertEquals(told, []);
    await close(ground, accepted, port);
  },
);

contract("where nobody listens a connection is refused", async (ground) => {
  const { port, number } = await ground.open();
  let isFree = false;
  ground.run(ground.far, () => port.close(() => isFree = true));
  await ground.until("the port is free", () => isFree);
  let reason = "";
  ground.run(ground.near, () => {
    const failed = ({ message }: Error) => reason = message;
    ground.near.connect(HOST, number, { opened: () => reason = "opened", failed });
  });
  await ground.until("that is told", () => reason !== "");
  assert(/refused/.test(reason), reason);
});

contract("who does not read slows down who writes", async (ground) => {
  const [near, far, port] = await connected(ground, 256 * 1024);
  far.wantsMore = false;
  ground.run(ground.near, () => near.stream.write(new Uint8Array(FLOOD_BYTES)));
  await ground.until("some of it comes", () => far.byteCount > 0);
  // Until the writer stands still: one that is only slow would pass too.
  for (let before = -1; before < near.takenCount;) {
    before = near.takenCount;
    await pass(ground, 50);
  }
  assertEquals(near.told, []);
  far.wantsMore = true;
  ground.run(ground.far, () => far.readOn());
  await ground.until("all of it has come", () => far.byteCount === FLOOD_BYTES);
  await ground.until("it is taken", () => near.told.length > 0);
  assertEquals(near.told, ["taken"]);
  await close(ground, [near, far], port);
});

contract("a connection that was closed here tells nothing more", async (ground) => {
  const [near, far, port] = await connected(ground);
  ground.run(ground.near, () => {
    near.stream.write(new Uint8Array(10));
    near.stream.close();
    near.stream.close();
  });
  await ground.until("the other side is told", () => far.told.length > 0);
  assertEquals(near.told, []);
  await close(ground, [far], port);
});

contract("files grow at their end, are renamed whole, and a directory is one process's", (ground) => {
  const { near: { files }, directory } = ground;
  const path = (name: string) => `${directory}/1/${name}`;
  files.makeDirectory(`${directory}/1`);
  assertEquals([files.kindOf(`${directory}/1`), files.kindOf(path("log"))], ["directory", "nothing"]);
  const file = files.openAppend(path("log"), { create: true });
  for (const part of [[1, 2], [3]]) file.append(new Uint8Array(part));
  file.sync();
  file.close();
  assertThrows(() => files.openAppend(path("log"), { create: true }), FileSystemError, "exists");
  files.rename(path("log"), path("kept"));
  files.syncDirectory(`${directory}/1`);
  assertEquals([...files.read(path("kept"))], [1, 2, 3]);
  assertEquals(assertThrows(() => files.read(path("log")), FileSystemError).code, "notFound");
  const lock = files.lock(`${directory}/1`);
  assertThrows(() => files.lock(`${directory}/1`), FileSystemError);
  lock.close();
  files.lock(`${directory}/1`).close();
  files.remove(path("kept"));
  assertEquals(files.list(`${directory}/1`).includes("kept"), false);
  return Promise.resolve();
});
