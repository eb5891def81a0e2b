/**
 * One of the two clusters that `versions.ts --code` compares: three nodes of the checkout whose path is given, in this
 * process, with connections that only copy bytes and logs that nobody writes. So what is measured is the code of the
 * nodes and nothing else, and programs beside it disturb least. Like `versions_worker.ts` it imports nothing of its own
 * checkout, reads loads from standard input, and answers what they cost.
 *
 * @module
 */
import process from "node:process";
import type { Cost, Load } from "./versions_worker.ts";

const KEYS = 10_000;
const VALUE = new Uint8Array(256).fill(120);
const TURN_MS = 1;
const CLIENT = 0;
const NODES = [1, 2, 3];
const BATCHES_PER_ROUND = 50;

interface Task {
  /** The node whose time it takes, or the client. */
  readonly who: number;
  readonly run: () => void;
}

/** All that happens, in turns: what has arrived at a node by the beginning of a turn is handed over together. */
class World {
  nowMs = 1_000;
  readonly spentMs = [CLIENT, ...NODES].map(() => 0);
  readonly soon: (() => void)[] = [];
  readonly timers = new Set<Task & { readonly dueMs: number }>();
  #tasks: Task[] = [];

  add(who: number, run: () => void): void {
    this.#tasks.push({ who, run });
  }

  settle(): void {
    while (this.#tasks.length > 0) {
      const tasks = this.#tasks;
      this.#tasks = [];
      for (const who of [CLIENT, ...NODES]) {
        const own = tasks.filter((task) => task.who === who);
        const startMs = performance.now();
        for (const { run } of own) run();
        for (let at = 0; at < this.soon.length; at++) this.soon[at]?.();
        this.soon.length = 0;
        this.spentMs[who] = (this.spentMs[who] ?? 0) + performance.now() - startMs;
      }
    }
  }

  wait(ms: number): void {
    this.nowMs += ms;
    for (const timer of [...this.timers]) {
      if (timer.dueMs <= this.nowMs && this.timers.delete(timer)) this.add(timer.who, timer.run);
    }
    this.settle();
  }
}

interface User {
  came(byteCount: number): void;
  taken(bytesLeft: number): void;
}

/** One end of a connection. */
class Stream {
  readonly remoteHost = "127.0.0.1";
  readonly localHost = "127.0.0.1";
  readonly #world: World;
  readonly #who: number;
  other: Stream | undefined;
  #user: User | undefined;
  #buffer: Uint8Array | undefined;
  #unread: Uint8Array[] = [];

  constructor(world: World, who: number) {
    this.#world = world;
    this.#who = who;
  }

  begin(user: User): void {
    this.#user = user;
  }

  read(buffer: Uint8Array): void {
    this.#buffer = buffer;
    if (this.#unread.length > 0) this.#world.add(this.#who, () => this.#give());
  }

  write(bytes: Uint8Array): void {
    const [copy, { other }] = [bytes.slice(), this];
    if (other !== undefined) this.#world.add(other.#who, () => other.#arrive(copy));
    this.#world.add(this.#who, () => this.#user?.taken(0));
  }

  close(): void {
    this.#user = undefined;
  }

  #arrive(bytes: Uint8Array): void {
    this.#unread.push(bytes);
    this.#give();
  }

  #give(): void {
    const [first, ...others] = this.#unread;
    const buffer = this.#buffer;
    if (first === undefined || buffer === undefined) return;
    const part = first.subarray(0, buffer.length);
    buffer.set(part);
    this.#unread = part.length < first.length ? [first.subarray(part.length), ...others] : others;
    this.#buffer = undefined;
    this.#user?.came(part.length);
  }
}

/** Takes what is appended to it, and keeps nothing. */
function unwritten(file: { readonly path: string; sizeBytes: number; close(): void }) {
  return {
    path: file.path,
    sizeBytes: file.sizeBytes,
    append(bytes: Uint8Array): number {
      this.sizeBytes += bytes.length;
      return bytes.length;
    },
    sync() {},
    truncate(sizeBytes: number) {
      this.sizeBytes = sizeBytes;
    },
    close: () => file.close(),
  };
}

async function main(checkout: string): Promise<void> {
  const { Node } = await import(`${checkout}/src/node/node.ts`);
  const { defaultClusterConfig } = await import(`${checkout}/src/config/mod.ts`);
  const { DenoFileSystem } = await import(`${checkout}/src/platform/deno/fs/deno_file_system.ts`);
  const { encodePacket, offerNativeCrc32 } = await import(`${checkout}/packraft/mod.ts`);
  offerNativeCrc32((await import("node:zlib")).crc32);
  const world = new World();
  const ports = new Map<number, { who: number; serve: (stream: Stream) => void }>();
  const folder = Deno.makeTempDirSync({ prefix: "drafty-versions-" });

  /** Connects at once, if somebody listens there. */
  function connect(who: number, port: number): Stream | undefined {
    const target = ports.get(port);
    if (target === undefined) return undefined;
    const [near, far] = [new Stream(world, who), new Stream(world, target.who)];
    near.other = far;
    far.other = near;
    world.add(target.who, () => target.serve(far));
    return near;
  }

  const members = NODES.map((id) => (
    { id, host: "127.0.0.1", peerPort: id, clientPort: 10 + id, role: "voter", life: 0, admission: 0 }
  ));
  const config = { ...defaultClusterConfig(), snapshotAfterBytes: 2 ** 40, segmentBytes: 2 ** 40 };
  for (const listensAt of members) {
    const { id, peerPort, clientPort } = listensAt;
    const files = new DenoFileSystem();
    const openAppend = files.openAppend.bind(files);
    files.openAppend = (path: string, options: { readonly create: boolean }) =>
      options.create ? openAppend(path, options) : unwritten(openAppend(path, options));
    const platform = {
      files,
      now: () => world.nowMs,
      steadyNow: () => world.nowMs,
      wallNow: () => Math.floor(world.nowMs),
      random: () => id / 4,
      randomBytes: (count: number) => crypto.getRandomValues(new Uint8Array(count)),
      after(delayMs: number, run: () => void) {
        const timer = { who: id, run, dueMs: world.nowMs + delayMs };
        world.timers.add(timer);
        return () => world.timers.delete(timer);
      },
      soon: (run: () => void) => void world.soon.push(run),
      connect(_host: string, port: number, on: { opened(stream: Stream): void; failed(why: Error): void }) {
        const stream = connect(id, port);
        world.add(id, () => stream === undefined ? on.failed(new Error("refused")) : on.opened(stream));
        return () => {};
      },
    };
    const node = new Node(
      {
        config,
        node: id,
        dataDirectory: `${folder}/${id}`,
        members: { index: 0, term: 0, clusterUid: "", hasAddresses: false, members },
        isNewCluster: true,
      },
      {
        platform,
        log: () => {},
        addresses: { listensAt },
        hostFacts: () => ({ version: "", uptimeMs: 0, freeBytes: 0 }),
        ended: (end: { readonly reason: string }) => {
          throw new Error(`node ${id} has ended: ${end.reason}`);
        },
      },
    );
    const portAt = (port: number) => ({
      begin: (serve: (stream: Stream) => void) => void ports.set(port, { who: id, serve }),
      close: (closed: () => void) => closed(),
    });
    world.add(id, () => node.listenAt({ peer: portAt(peerPort), client: portAt(clientPort) }));
  }
  world.settle();

  /** Asks one node, and counts the answers. Those of writes that are refused are short, and of no use here. */
  class Client {
    answered = 0;
    lastType = 0;
    readonly #stream: Stream;
    readonly #buffer = new Uint8Array(1 << 20);
    #cut = 0;

    constructor(node: number) {
      const stream = connect(CLIENT, 10 + node);
      if (stream === undefined) throw new Error(`node ${node} does not listen`);
      this.#stream = stream;
      stream.begin({ came: (byteCount) => this.#count(byteCount), taken: () => {} });
      stream.read(this.#buffer);
    }

    /** Returns when all are answered. */
    ask(requests: Uint8Array, count: number): void {
      const goal = this.answered + count;
      this.#stream.write(requests);
      for (world.settle(); this.answered < goal;) world.wait(TURN_MS);
    }

    #count(byteCount: number): void {
      const view = new DataView(this.#buffer.buffer);
      let at = this.#cut;
      for (; at < byteCount; at += 16 + view.getUint32(at + 8)) {
        this.answered++;
        this.lastType = view.getUint8(at + 5);
      }
      this.#cut = at - byteCount; // the rest of an answer comes with the next bytes
      this.#stream.read(this.#buffer);
    }
  }

  const session = { clientId: crypto.getRandomValues(new Uint8Array(16)) };
  let sequence = 0;
  function requestsOf(work: Load["work"], count: number): Uint8Array {
    const answeredUpTo = sequence;
    const frames = Array.from({ length: count }, (): Uint8Array => {
      const key = new TextEncoder().encode(`key-${Math.floor(Math.random() * KEYS)}`);
      const message = work === "get"
        ? { type: "GetRequest", key, mode: "leader" }
        : { type: "PutRequest", ...session, sequence: ++sequence, answeredUpTo, key, value: VALUE };
      return encodePacket({ family: "request", envelope: { transactionId: `${sequence}` }, message });
    });
    const all = new Uint8Array(frames.reduce((sum, { length }) => sum + length, 0));
    let at = 0;
    for (const frame of frames) {
      all.set(frame, at);
      at += frame.length;
    }
    return all;
  }

  /** The leader is the one that takes a write. */
  function clientOfLeader(): Client {
    const PUT_RESPONSE = 0x84;
    for (;;) {
      for (let turn = 0; turn < 100; turn++) world.wait(TURN_MS); // an election takes some hundred
      for (const node of NODES) {
        sequence = 0; // the same write again, wherever it was refused
        const client = new Client(node);
        client.ask(requestsOf("put", 1), 1);
        if (client.lastType === PUT_RESPONSE) return client;
      }
    }
  }

  function costOf(client: Client, { work, inflight, forMs }: Load): Cost {
    let [count, processorUs, wallMs] = [0, 0, 0];
    world.spentMs.fill(0);
    while (wallMs < forMs) {
      const batches = Array.from({ length: BATCHES_PER_ROUND }, () => requestsOf(work, inflight));
      const [before, startMs] = [process.cpuUsage(), performance.now()];
      for (const batch of batches) {
        client.ask(batch, inflight);
        world.wait(TURN_MS);
      }
      const { user, system } = process.cpuUsage(before);
      processorUs += user + system;
      wallMs += performance.now() - startMs;
      count += batches.length * inflight;
    }
    const [clientMs = 0, ...nodesMs] = world.spentMs;
    return {
      processorUs: processorUs / count,
      clientUs: clientMs * 1_000 / count,
      leaderUs: Math.max(...nodesMs) * 1_000 / count,
      wallUs: wallMs * 1_000 / count,
    };
  }

  try {
    const client = clientOfLeader();
    let rest = "";
    for await (const text of Deno.stdin.readable.pipeThrough(new TextDecoderStream())) {
      rest += text;
      for (let end = rest.indexOf("\n"); end >= 0; end = rest.indexOf("\n")) {
        const load: Load = JSON.parse(rest.slice(0, end));
        rest = rest.slice(end + 1);
        console.log(JSON.stringify(costOf(client, load)));
      }
    }
  } finally {
    Deno.removeSync(folder, { recursive: true });
  }
}

const [checkout] = Deno.args;
if (checkout === undefined) throw new RangeError("give the path of a checkout");
await main(checkout);
Deno.exit(0);
