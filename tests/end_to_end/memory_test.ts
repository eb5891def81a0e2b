/**
 * What clients can make a node take in memory, and what stays with it when they have gone.
 *
 * The bounds are about twice what was measured, and half of what it was before there were any.
 */
import { assertLess } from "@std/assert";
import { withCluster } from "../chaos/cluster.ts";
import type { NodeProcess } from "../chaos/node_process.ts";
import { testOnProcesses } from "../chaos/registration.ts";
import { eventually, sleep } from "../chaos/waiting.ts";
import { RawConnection, requestFrame } from "./raw_connection.ts";

const CLIENTS = 400;
const LIMIT_MS = 30_000;

const KEY = Uint8Array.of(1);
const PUT = {
  type: "PutRequest",
  clientId: new Uint8Array(16),
  sequence: 1,
  answeredUpTo: 0,
  key: KEY,
  value: new Uint8Array(1024 * 1024),
} as const;

testOnProcesses(
  "hundreds of half-sent writes take a bounded amount of memory, and give it back",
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
      await eventually("an answer", LIMIT_MS, () => cluster.status(node.id));
      assertLess(node.memoryMb("VmHWM") - beforeMb, 130, "MB more at the peak");
      // What is free goes back to the system when the runtime comes to it, within a second if there is nothing else to do.
      await eventually(
        "less than 80 MB more than before",
        LIMIT_MS,
        async () => (await cluster.status(node.id)) !== undefined && node.memoryMb("VmRSS") - beforeMb < 80,
      );
    });
  },
);

testOnProcesses(
  "hundreds who ask for a long value and do not read it take a bounded amount of memory",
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
      await eventually("an answer", LIMIT_MS, () => cluster.status(node.id));
      assertLess(node.memoryMb("VmHWM") - beforeMb, 260, "MB more at the peak");
    });
  },
);

testOnProcesses(
  "hundreds who ask thousands of times at once and read nothing take a bounded amount of memory",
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
        void sendAll(client, burst); // it is not read to its end
        await sleep(3_000);
      });
      await eventually("an answer", LIMIT_MS, () => cluster.status(node.id));
      assertLess(node.memoryMb("VmHWM") - beforeMb, 330, "MB more at the peak");
    });
  },
);

testOnProcesses("readers that stop at twenty moments do not keep twenty copies of the data", async () => {
  await withCluster({ nodeCount: 1 }, async (cluster) => {
    const node = cluster.node(await cluster.waitForLeader());
    using writer = cluster.client({ timeoutMs: LIMIT_MS });
    const overwriteAll = async () => {
      for (let key = 0; key < 24; key++) await writer.put(`k${key}`, PUT.value);
    };
    await overwriteAll();
    const beforeMb = node.memoryMb("VmRSS");
    using readers = new DisposableStack();
    for (let moment = 0; moment < 20; moment++) {
      const reader = readers.use(await RawConnection.open(node.address.clientPort));
      await reader.request({ type: "DataRequest", mode: "leader" });
      await reader.response();
      await overwriteAll();
    }
    assertLess(node.memoryMb("VmHWM") - beforeMb, 330, "MB more at the peak");
    await eventually(
      "the reason",
      LIMIT_MS,
      () => node.countLogged({ trouble: "client slow" }) > 0,
    );
  });
});

async function withClients(
  { address }: NodeProcess,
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

/** Until the node closes the connection, as it may. */
async function sendAll(connection: Deno.TcpConn, bytes: Uint8Array): Promise<void> {
  try {
    for (let sent = 0; sent < bytes.length;) sent += await connection.write(bytes.subarray(sent));
  } catch {
    // There were too many.
  }
}
