/** Messages in the name of another node, in the simulated network: without TLS they get in, with it they do not. */
import { assertEquals } from "@std/assert";
import { DEFAULT_LIMITS } from "../../../src/config/mod.ts";
import { LuidSource } from "../../../src/node/luids.ts";
import { memorySharesOf } from "../../../src/node/net/memory_pools.ts";
import { PeerListener } from "../../../src/node/peers/peer_listener.ts";
import type { Proof } from "../../../src/node/platform.ts";
import { TroubleLog } from "../../../src/node/throttled_log.ts";
import { SimDisk } from "../../../src/platform/virtual/disk.ts";
import { EventQueue } from "../../../src/platform/virtual/event_queue.ts";
import { LocalClock } from "../../../src/platform/virtual/local_clock.ts";
import { CALM_NETWORK, Network } from "../../../src/platform/virtual/network.ts";
import { Process } from "../../../src/platform/virtual/process.ts";
import { Random } from "../../../src/platform/virtual/random.ts";
import { Streams } from "../../../src/platform/virtual/streams.ts";
import { WallClock } from "../../../src/platform/virtual/wall_clock.ts";
import { voteRequestFrame } from "../../packraft/peer_packets.ts";

const PORT = 7_001;
const CLUSTER = "sim";

/** Each sends node 1 a message in the name of node 2. */
const SENDERS: Readonly<Record<string, Proof | undefined>> = {
  "node 2": { name: { cluster: CLUSTER, node: 2 }, problem: "" },
  "node 3": { name: { cluster: CLUSTER, node: 3 }, problem: "" },
  "a client": { name: { cluster: CLUSTER, client: "web" }, problem: "" },
  "node 2 of another authority": { name: undefined, problem: "its certificate is not from here" },
  "somebody without a certificate": undefined,
};

/** Who has got a message to node 1. */
function heard(hasTls: boolean): string[] {
  const queue = new EventQueue();
  const random = new Random(1, "forged");
  const streams = new Streams(queue, new Network(queue, random, CALM_NETWORK));
  const clock = new LocalClock(queue, new WallClock(queue, random, false));
  const processOf = (end: number, name: string, proof: Proof | undefined) => {
    const files = new SimDisk({ random: random.next });
    const parts = { end, name, files, queue, clock, random, connect: streams.connect };
    return new Process({ ...parts, proof: hasTls ? proof : undefined });
  };
  const node = processOf(1, "node 1", { name: { cluster: CLUSTER, node: 1 }, problem: "" });
  const taken: string[] = [];
  const listener = new PeerListener({
    cluster: () => ({ clusterId: CLUSTER, clusterUid: "" }),
    node: 1,
    machine: "key-value",
    trust: { clusterId: CLUSTER, tls: hasTls ? { ca: "", optional: false } : undefined },
    limits: DEFAULT_LIMITS,
    luids: new LuidSource(),
    trouble: new TroubleLog(() => {}, () => node.now()),
    onShortage: () => {},
    timers: node,
    shares: memorySharesOf(undefined, 0),
    receive: ({ luid }) => void taken.push(luid),
    receiveStranger: () => {},
  });
  node.handle(() => listener.listenAt(streams.open(node, PORT)));
  for (const [at, [name, proof]] of Object.entries(SENDERS).entries()) {
    const sender = processOf(at + 2, name, proof);
    sender.handle(() => {
      sender.connect("", PORT, {
        failed: () => {},
        opened(stream) {
          stream.begin({ came: () => {}, taken: () => stream.close(), ended: () => {} });
          stream.write(voteRequestFrame({ clusterId: CLUSTER, luid: name }));
        },
      });
    });
  }
  while (queue.runNext(1_000));
  return taken.sort();
}

Deno.test("with TLS no forged message gets past the door of a simulated node", () => {
  assertEquals(heard(false), Object.keys(SENDERS).sort());
  assertEquals(heard(true), ["node 2"]);
});
