/**
 * Bounds a node's memory use under abusive clients, at the peak and after they disconnect.
 *
 * Each bound is about twice the measured value, and half the value measured without memory limits.
 */
import { assertLess } from "@std/assert";
import { withCluster } from "../support/processes/cluster.ts";
import type { SupervisedNode } from "../support/processes/supervised_node.ts";
import { testOnProcesses } from "../support/registration.ts";
import { eventually, sleep } from "../support/waiting.ts";
import { RawConnection, requestFrame } from "./raw_connection.ts";
import { encodeQuery } from "../../src/calls/mod.ts";

const CLIENTS = 400;
const TIMEOUT_MS = 30_000;

const KEY = Uint8Array.of(1);
const PUT = {
  type: "PutRequest",
  clientId: new Uint8Array(16),
  sequence: 1,
  acknowledgedUpTo: 0,
  key: KEY,
  value: new Uint8Array(1024 * 1024),
} as const;

testOnProcesses(
  "hundreds of partial writes use bounded memory, which is released afterwards",
  async () => {
    await withCluster({ nodeCount: 1 }, async (cluster) => {
      const node = cluster.node(await cluster.waitForLeader());
      const beforeMb = node.memoryMb("VmRSS");
      const frame = requestFrame(PUT, "half");
      await withClients(
        node,
        (client, at) =>
          sendAll(client, frame.subarray(0, Math.ceil(frame.length * (at + 1) / (CLIENTS + 1)))),
      );
      await eventually("a status response", TIMEOUT_MS, () => cluster.status(node.id));
      assertLess(node.memoryMb("VmHWM") - beforeMb, 130, "peak RSS growth in MiB");
      // The runtime returns freed memory to the OS lazily, within a second when idle.
      await eventually(
        "RSS growth to fall below 80 MiB",
        TIMEOUT_MS,
        async () => (await cluster.status(node.id)) !== undefined && node.memoryMb("VmRSS") - beforeMb < 80,
      );
    });
  },
);

testOnProcesses(
  "hundreds of clients that request a large value and never read it use bounded memory",
  async () => {
    await withCluster({ nodeCount: 1 }, async (cluster) => {
      const node = cluster.node(await cluster.waitForLeader());
      using writer = await RawConnection.open(node.address.clientPort);
      await writer.request(PUT);
      await writer.response();
      const beforeMb = node.memoryMb("VmRSS");
      const get = requestFrame({ type: "GetRequest", key: KEY, mode: "leader" }, "unread");
      await withClients(node, async (client) => {
        for (let i = 0; i < 10; i++) await sendAll(client, get);
        await sleep(3_000);
      });
      await eventually("a status response", TIMEOUT_MS, () => cluster.status(node.id));
      assertLess(node.memoryMb("VmHWM") - beforeMb, 260, "peak RSS growth in MiB");
    });
  },
);

testOnProcesses(
  "hundreds of clients that pipeline thousands of requests and never read use bounded memory",
  async () => {
    await withCluster({ nodeCount: 1 }, async (cluster) => {
      const node = cluster.node(await cluster.waitForLeader());
      using writer = await RawConnection.open(node.address.clientPort);
      await writer.request({ ...PUT, value: new Uint8Array(4_000) });
      await writer.response();
      const beforeMb = node.memoryMb("VmRSS");
      const get = requestFrame({ type: "GetRequest", key: KEY, mode: "leader" }, "unread");
      const burst = new Uint8Array(get.length * 4_000);
      for (let at = 0; at < burst.length; at += get.length) burst.set(get, at);
      await withClients(node, async (client) => {
        void sendAll(client, burst); // blocks on backpressure
        await sleep(3_000);
      });
      await eventually("a status response", TIMEOUT_MS, () => cluster.status(node.id));
      assertLess(node.memoryMb("VmHWM") - beforeMb, 330, "peak RSS growth in MiB");
    });
  },
);

testOnProcesses("twenty stalled scans do not pin twenty versions of the data", async () => {
  await withCluster({ nodeCount: 1 }, async (cluster) => {
    const node = cluster.node(await cluster.waitForLeader());
    using writer = cluster.client({ timeoutMs: TIMEOUT_MS });
    const overwriteAll = async () => {
      for (let key = 0; key < 24; key++) await writer.put(`k${key}`, PUT.value);
    };
    await overwriteAll();
    const beforeMb = node.memoryMb("VmRSS");
    using readers = new DisposableStack();
    for (let scan = 0; scan < 20; scan++) {
      const reader = readers.use(await RawConnection.open(node.address.clientPort));
      await reader.request({ type: "QueryRequest", mode: "leader", query: encodeQuery("data", {}) });
      await reader.response();
      await overwriteAll();
    }
    assertLess(node.memoryMb("VmHWM") - beforeMb, 330, "peak RSS growth in MiB");
    await eventually(
      "a slow client warning",
      TIMEOUT_MS,
      () => node.countLogged({ warning: "client stalled" }) > 0,
    );
  });
});

async function withClients(
  { address }: SupervisedNode,
  use: (client: Deno.TcpConn, at: number) => Promise<void>,
): Promise<void> {
  const clients: Deno.TcpConn[] = [];
  try {
    await Promise.all(Array.from({ length: CLIENTS }, async (_, at) => {
      const client = await Deno.connect({ hostname: address.host, port: address.clientPort });
      clients.push(client);
      await use(client, at);
    }));
  } finally {
    for (const client of clients) client.close();
  }
}

async function sendAll(connection: Deno.TcpConn, bytes: Uint8Array): Promise<void> {
  try {
    for (let sent = 0; sent < bytes.length;) sent += await connection.write(bytes.subarray(sent));
  } catch {
    // The node may close connections to shed load.
  }
}
