/**
 * Sends random bytes, other protocols, invalid lengths and idle connections to a node. It must close each
 * connection, rate-limit its warnings and keep serving.
 *
 * @module
 */
import { assertEquals, assertGreater, assertLessOrEqual } from "@std/assert";
import { encodePacket } from "../../../packraft/mod.ts";
import { Random } from "../../../sim/platform/random.ts";
import { type NodeCluster, withCluster } from "../../support/processes/cluster.ts";
import type { SupervisedNode } from "../../support/processes/supervised_node.ts";
import { testOnProcesses } from "../../support/registration.ts";
import { eventually } from "../../support/waiting.ts";
import { assertAllAgree } from "../../support/processes/agreement.ts";
import { RawConnection, requestFrame } from "../raw_connection.ts";
import type { LogFilter } from "../../support/recorded_log.ts";

const NOISE_COUNT = 50;
const IDLE_COUNT = 1_000;
const CONNECT_BATCH_SIZE = 50;
/** The idle timeout is 5 s; the rest is slack for a loaded host. */
const CLOSE_TIMEOUT_MS = 30_000;
const encoder = new TextEncoder();

interface BadInput {
  readonly name: string;
  readonly messages: readonly Uint8Array[];
  readonly expectedLog: LogFilter;
}

testOnProcesses("a node closes malformed and idle connections and keeps serving", async () => {
  await withCluster({}, async (cluster) => {
    const node = cluster.node(await cluster.waitForLeader());
    await using writing = keepWriting(cluster);
    const { clientPort, peerPort } = node.address;
    // Start this before the flood, which would evict the connection before it times out.
    const stopped = assertClosed(
      clientPort,
      clientFrame().subarray(0, -1),
      "an incomplete frame",
    );
    await sendBadInputs(node, clientPort, badInputs("client", clientFrame()));
    await sendBadInputs(node, peerPort, badInputs("peer", peerFrame(cluster, node.id)));
    await sendHalf(clientPort, clientFrame());
    await assertLogged(node, { warning: "client truncated" }, { upTo: 1 });
    await stopped;
    await assertLogged(node, { warning: "client incomplete", text: /\b5 s/ }, { upTo: 1 });
    const acknowledgedBefore = writing.count;
    await Promise.all([floodWithIdle(clientPort), floodWithIdle(peerPort)]);
    // 2,000 closed connections produce one line per reason and port, plus periodic summaries.
    await assertLogged(node, { warning: / (idle|capacity)$/ }, { upTo: 16 });
    assertGreater(writing.count, acknowledgedBefore);
    assertEquals((await cluster.waitForStatus(node.id)).node, node.id);
    await writing.stop();
    await assertAllAgree(cluster, []);
  });
});

/** Sends each message on a separate connection, which the node must close. */
async function sendBadInputs(
  node: SupervisedNode,
  port: number,
  badInputs: readonly BadInput[],
): Promise<void> {
  for (const { name, messages, expectedLog } of badInputs) {
    for (const message of messages) await assertClosed(port, message, `${name} on port ${port}`);
    await assertLogged(node, expectedLog, { upTo: 2 }); // two if the messages are over 10 s apart
  }
}

/** Waits for a matching log line, which follows the close, and asserts that there are at most `upTo`. */
async function assertLogged(
  node: SupervisedNode,
  filter: LogFilter,
  { upTo }: { upTo: number },
): Promise<void> {
  await eventually(
    `node ${node.id} to log ${Deno.inspect(filter)}`,
    CLOSE_TIMEOUT_MS,
    () => node.countLogged(filter) > 0,
  );
  assertLessOrEqual(node.countLogged(filter), upTo, `too many lines like ${Deno.inspect(filter)}`);
}

function badInputs(kind: "client" | "peer", frame: Uint8Array): BadInput[] {
  const random = new Random(1, `noise for ${kind}`);
  const noise = Array.from({ length: NOISE_COUNT }, () => {
    const bytes = Uint8Array.from({ length: 16 + random.below(4_096) }, () => random.below(256));
    bytes[0] = 0xff; // never valid packraft magic
    return bytes;
  });
  const huge = frame.slice();
  new DataView(huge.buffer).setUint32(8, 0xffff_ffff);
  const flipped = frame.slice();
  flipped[flipped.length - 1] = (flipped.at(-1) ?? 0) ^ 1;
  const http = encoder.encode("GET / HTTP/1.1\r\nHost: drafty\r\n\r\n");
  const line = (code: string, text: RegExp) => ({ warning: `${kind} ${code}`, luid: /-connection-/, text });
  return [
    {
      name: "noise and HTTP",
      messages: [http, ...noise],
      expectedLog: line("badMagic", /47 45 54 20.*HTTP/),
    },
    { name: "a huge length", messages: [huge], expectedLog: line("badFrameLength", /429\d+.*4194304/) },
    { name: "a flipped bit", messages: [flipped, flipped], expectedLog: line("badChecksum", /checksum/) },
  ];
}

/** Sends bytes and waits until the node closes the connection. */
async function assertClosed(port: number, bytes: Uint8Array, what: string): Promise<void> {
  using connection = await RawConnection.open(port);
  try {
    await connection.send(bytes);
  } catch {
    return; // closed while it was being sent
  }
  await withTimeout(connection.closed(), `${what} to be closed`);
}

/** Sends half a frame, then half-closes the connection. */
async function sendHalf(port: number, frame: Uint8Array): Promise<void> {
  using connection = await RawConnection.open(port);
  await connection.send(frame.subarray(0, frame.length / 2));
  await connection.finish();
  await withTimeout(connection.closed(), "half a frame to be closed");
}

/** Opens idle connections and waits until the node has closed them all. */
async function floodWithIdle(port: number): Promise<void> {
  const closings: Promise<void>[] = [];
  for (let opened = 0; opened < IDLE_COUNT; opened += CONNECT_BATCH_SIZE) {
    const some = await Promise.all(
      Array.from({ length: CONNECT_BATCH_SIZE }, () => RawConnection.open(port)),
    );
    closings.push(...some.map(async (connection) => {
      using idle = connection;
      await idle.closed();
    }));
  }
  await withTimeout(Promise.all(closings), "idle connections to be closed");
}

async function withTimeout<T>(promise: Promise<T>, what: string): Promise<T> {
  const timeout = Promise.withResolvers<never>();
  const timer = setTimeout(
    () => timeout.reject(new Error(`timed out waiting for ${what}`)),
    CLOSE_TIMEOUT_MS,
  );
  try {
    return await Promise.race([promise, timeout.promise]);
  } finally {
    clearTimeout(timer);
  }
}

/** Writes continuously. `stop()` rejects if any write failed. */
function keepWriting(cluster: NodeCluster) {
  const client = cluster.client();
  let count = 0;
  let isStopped = false;
  const done = (async () => {
    for (; !isStopped; count++) await client.put("key", `${count}`);
  })();
  done.catch(() => {}); // rethrown by stop()
  const stop = async () => {
    isStopped = true;
    await done;
    client.close();
  };
  return {
    get count() {
      return count;
    },
    stop,
    [Symbol.asyncDispose]: () => stop().catch(() => {}),
  };
}

function clientFrame(): Uint8Array {
  return requestFrame({ type: "GetRequest", key: encoder.encode("key"), mode: "leader" });
}

function peerFrame(cluster: NodeCluster, to: number): Uint8Array {
  const from = cluster.nodes.find(({ id }) => id !== to)?.id ?? 0;
  return encodePacket({
    family: "peer",
    envelope: {
      clusterId: cluster.clusterId,
      clusterUid: "",
      from,
      to,
      incarnation: 0,
      luid: "peer-message-1",
      host: "127.0.0.1",
      peerPort: 8001,
      addressIndex: 0,
      wallMs: 0,
      level: 0,
    },
    message: { type: "PreVoteRequest", term: 1, lastLogIndex: 0, lastLogTerm: 0 },
  });
}
