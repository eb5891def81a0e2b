/** The HTTP worker thread and its channel to the node's thread. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { AccessPolicy } from "../../../src/auth/mod.ts";
import { startHttpThread } from "../../../src/cli/commands/serve/http_thread.ts";
import { programPaths } from "../../../src/cli/self.ts";
import { parseClusterConfig } from "../../../src/config/mod.ts";
import type { HttpBackend, HttpServerOptions } from "../../../src/http/server.ts";
import { type Channel, runHttpWorker, startHttpServerInWorker } from "../../../src/server/mod.ts";
import { ThreadRpc } from "../../../src/http/worker/rpc.ts";
import { Pipes, WINDOW_BYTES } from "../../../src/http/worker/pipes.ts";
import { singleFlight } from "../../../src/http/worker/http_side.ts";
import { ConnectionClosedError } from "../../../src/node/errors.ts";
import type { LocalConnection } from "../../../src/node/mod.ts";
import { freePorts } from "../../../src/platform/deno/net/free_ports.ts";
import { loadSha256 } from "../../../src/platform/deno/token_access.ts";
import { testOnProcesses } from "../../chaos/registration.ts";
import { HOST, pause, until } from "../../node/loopback.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/thread.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

function createPipePair(): [Pipes, Pipes] {
  const one: Pipes = new Pipes((...event) => queueMicrotask(() => other.handle(...event)));
  const other = new Pipes((...event) => queueMicrotask(() => one.handle(...event)));
  return [one, other];
}

/** Returns both ends of a connection that is bridged between two threads. */
function createBridgedConnection(): { client: LocalConnection; node: LocalConnection } {
  const [[httpThread, nodeThread], [near, far]] = [createPipePair(), createPipePair()];
  nodeThread.expose(1, near.open(1));
  return { client: httpThread.open(1), node: far.open(1) };
}

Deno.test("a pipe applies backpressure across threads and delivers all data before EOF", async () => {
  const { client, node } = createBridgedConnection();
  const bytes = new Uint8Array(5 * WINDOW_BYTES).map((_, at) => at % 251);
  let written = 0;
  const writing = (async () => {
    while (written < bytes.length) written += await node.write(bytes.subarray(written));
    node.close();
  })();
  await pause(0);
  assertEquals(written, 2 * WINDOW_BYTES);
  const buffer = new Uint8Array(7_001);
  let read = 0;
  for (let count = await client.read(buffer); count !== null; count = await client.read(buffer)) {
    assert(buffer.subarray(0, count).every((byte) => byte === bytes[read++]));
  }
  assertEquals(read, bytes.length);
  await writing;
});

Deno.test("closing the client fails blocked writes on both ends", async () => {
  const { client, node } = createBridgedConnection();
  const rejected = [client, node].map((end) =>
    assertRejects(async () => {
      for (;;) await end.write(new Uint8Array(WINDOW_BYTES));
    }, ConnectionClosedError)
  );
  await pause(0);
  client.close();
  await Promise.all(rejected);
});

Deno.test("calls to a hung node time out until it responds again", async () => {
  const unblocked = Promise.withResolvers<void>();
  let count = 0;
  const call = singleFlight(() => unblocked.promise.then(() => ++count), 1);
  for (let i = 0; i < 2; i++) golden("timeout", (await assertRejects(call, Error)).message);
  unblocked.resolve();
  await pause(0);
  assertEquals(await call(), 2);
});

const NODE: HttpBackend = {
  access: new AccessPolicy(),
  certificate: undefined,
  log: () => {},
  connect: () => Promise.resolve(undefined),
  ping: () => Promise.resolve(),
  metrics: () => Promise.resolve({ text: "", ports: {}, memory: [] }),
  recent: () => Promise.resolve({ intervals: [], gaps: [] }),
};

function createOptions(): HttpServerOptions {
  const [httpPort = 0] = freePorts(HOST, 1);
  const config = parseClusterConfig(
    `[[nodes]]\nid = 1\nhost = "${HOST}"\npeer_port = 7001\nclient_port = 7002\n`,
    "this test",
  );
  return { config, node: 1, host: HOST, clientPort: 7002, httpPort, hasDatabases: false };
}

function createChannelPair(): [Channel, Channel] {
  const createChannel = (far: () => Channel): Channel => ({
    onmessage: null,
    postMessage: (data) => far().onmessage?.(new MessageEvent("message", { data: structuredClone(data) })),
  });
  const nodeSide: Channel = createChannel(() => httpSide);
  const httpSide = createChannel(() => nodeSide);
  return [nodeSide, httpSide];
}

/** Runs both the node side and the worker side in this thread. */
async function startServer(node: HttpBackend) {
  const [nodeSide, httpSide] = createChannelPair();
  runHttpWorker(httpSide, undefined);
  const options = createOptions();
  const server = await startHttpServerInWorker(nodeSide, options, node);
  return {
    [Symbol.asyncDispose]: server.close,
    async fetchStatus(path: string, token = ""): Promise<number> {
      const headers = { authorization: `Bearer ${token}` };
      const response = await fetch(`http://${HOST}:${options.httpPort}${path}`, { headers });
      await response.bytes();
      return response.status;
    },
  };
}

testOnProcesses("/healthz waits for a hung node, and concurrent requests share one ping", async () => {
  const unblocked = Promise.withResolvers<void>();
  let pingCount = 0;
  await using server = await startServer({ ...NODE, ping: () => (pingCount++, unblocked.promise) });
  const statuses = [1, 2, 3].map(() => server.fetchStatus("/healthz"));
  await until(() => pingCount > 0, "the node is pinged");
  assertEquals(await Promise.race([...statuses, server.fetchStatus("/nothing")]), 404);
  assertEquals(pingCount, 1);
  unblocked.resolve();
  assertEquals(await Promise.all(statuses), [200, 200, 200]);
});

testOnProcesses(
  "an error while collecting metrics fails only that request",
  async () => {
    const warnings: string[] = [];
    const metrics = () => warnings.length === 0 ? Promise.reject(new TypeError("a bug")) : NODE.metrics();
    await using server = await startServer({ ...NODE, metrics, log: (message) => warnings.push(message) });
    assertEquals([await server.fetchStatus("/metrics"), await server.fetchStatus("/metrics")], [500, 200]);
    golden("internal-error-log", warnings);
  },
);

testOnProcesses(
  "shutdown waits for the HTTP worker without a timeout, so that no response is lost",
  async () => {
    const [nodeSide, httpSide] = createChannelPair();
    const drained = Promise.withResolvers<void>();
    new ThreadRpc(httpSide, { open: () => {}, close: () => drained.promise });
    const server = await startHttpServerInWorker(nodeSide, createOptions(), NODE);
    const { setTimeout } = globalThis;
    // Make any timeout fire immediately.
    Object.assign(globalThis, { setTimeout: (run: () => void) => setTimeout(run, 0) });
    const closed = server.close().then(() => "closed");
    Object.assign(globalThis, { setTimeout });
    assertEquals(await Promise.race([closed, pause(10).then(() => "waits")]), "waits");
    drained.resolve();
    assertEquals(await closed, "closed");
  },
);

Deno.test("when run from source, the worker may read only the code directories", () => {
  assertEquals(programPaths().map((path) => path.split("/").at(-1)), ["src", "packraft"]);
});

testOnProcesses("a token revoked while the worker starts is rejected", async () => {
  const sha256 = await loadSha256();
  const createGrant = (
    name: string,
  ) => ({ name, role: "read", scopes: "everywhere", tokenHash: sha256(name) } as const);
  const access = new AccessPolicy({ grants: [createGrant("old")], sha256 });
  const opening = startServer({ ...NODE, access });
  access.replace([createGrant("new")]);
  await using server = await opening;
  assertEquals([await server.fetchStatus("/recent", "old"), await server.fetchStatus("/recent", "new")], [
    401,
    200,
  ]);
});

testOnProcesses("the HTTP worker responds while the node's thread is blocked", async () => {
  const options = createOptions();
  const server = await (await startHttpThread())(options, NODE, undefined);
  try {
    const fetchCall =
      `fetch("http://${HOST}:${options.httpPort}/nothing", { signal: AbortSignal.timeout(30000) })`;
    const args = ["eval", `console.log(String((await ${fetchCall}).status))`];
    const { stdout } = new Deno.Command(Deno.execPath(), { args }).outputSync();
    assertEquals(new TextDecoder().decode(stdout), "404\n");
  } finally {
    await server.close();
  }
});
