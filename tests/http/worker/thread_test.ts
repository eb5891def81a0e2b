/** The HTTP port in a thread of its own, and what passes between that thread and the node's. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { AccessPolicy } from "../../../src/auth/mod.ts";
import { startHttpThread } from "../../../src/cli/commands/serve/http_thread.ts";
import { programPaths } from "../../../src/cli/self.ts";
import { parseClusterConfig } from "../../../src/config/mod.ts";
import type { DoorPlan, NodeBehindDoor } from "../../../src/http/server.ts";
import { type Channel, openDoorIn, serveDoor } from "../../../src/server/mod.ts";
import { Calls } from "../../../src/http/worker/rpc.ts";
import { Pipes, WINDOW_BYTES } from "../../../src/http/worker/pipes.ts";
import { sharedQuestion } from "../../../src/http/worker/http_side.ts";
import { ConnectionClosedError } from "../../../src/node/errors.ts";
import type { LocalConnection } from "../../../src/node/mod.ts";
import { freePorts } from "../../../src/platform/deno/net/free_ports.ts";
import { loadSha256 } from "../../../src/platform/deno/token_access.ts";
import { testOnProcesses } from "../../chaos/registration.ts";
import { HOST, pause, until } from "../../node/loopback.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/thread.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

function joinedPipes(): [Pipes, Pipes] {
  const one: Pipes = new Pipes((...event) => queueMicrotask(() => other.handle(...event)));
  const other = new Pipes((...event) => queueMicrotask(() => one.handle(...event)));
  return [one, other];
}

/** The two far ends of a connection that one thread has lent to another. */
function lent(): { client: LocalConnection; node: LocalConnection } {
  const [[doorThread, nodeThread], [near, far]] = [joinedPipes(), joinedPipes()];
  nodeThread.lend(1, near.open(1));
  return { client: doorThread.open(1), node: far.open(1) };
}

Deno.test("a writer waits for a reader in the other thread, and all that it wrote comes before its end", async () => {
  const { client, node } = lent();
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

Deno.test("a client that closes ends its connection, also while both sides wait to write", async () => {
  const { client, node } = lent();
  const refused = [client, node].map((end) =>
    assertRejects(async () => {
      for (;;) await end.write(new Uint8Array(WINDOW_BYTES));
    }, ConnectionClosedError)
  );
  await pause(0);
  client.close();
  await Promise.all(refused);
});

Deno.test("nobody waits for a node that has hung for long, until it answers again", async () => {
  const turned = Promise.withResolvers<void>();
  let count = 0;
  const ask = sharedQuestion(() => turned.promise.then(() => ++count), 1);
  for (let i = 0; i < 2; i++) golden("timeout", (await assertRejects(ask, Error)).message);
  turned.resolve();
  await pause(0);
  assertEquals(await ask(), 2);
});

const NODE: NodeBehindDoor = {
  access: new AccessPolicy(),
  certificate: undefined,
  tell: () => {},
  connect: () => Promise.resolve(undefined),
  ping: () => Promise.resolve(),
  figures: () => Promise.resolve({ text: "", doors: {}, memory: [] }),
  recent: () => Promise.resolve({ intervals: [], gaps: [] }),
};

function freshPlan(): DoorPlan {
  const [httpPort = 0] = freePorts(HOST, 1);
  const config = parseClusterConfig(
    `[[nodes]]\nid = 1\nhost = "${HOST}"\npeer_port = 7001\nclient_port = 7002\n`,
    "this test",
  );
  return { config, node: 1, host: HOST, clientPort: 7002, httpPort, hasDatabases: false };
}

function joinedChannels(): [Channel, Channel] {
  const leadingTo = (far: () => Channel): Channel => ({
    onmessage: null,
    postMessage: (data) => far().onmessage?.(new MessageEvent("message", { data: structuredClone(data) })),
  });
  const nodeSide: Channel = leadingTo(() => doorSide);
  const doorSide = leadingTo(() => nodeSide);
  return [nodeSide, doorSide];
}

/** Opens a door with both sides in this thread. */
async function doorOf(node: NodeBehindDoor) {
  const [nodeSide, doorSide] = joinedChannels();
  serveDoor(doorSide, undefined);
  const plan = freshPlan();
  const door = await openDoorIn(nodeSide, plan, node);
  return {
    [Symbol.asyncDispose]: door.close,
    async statusOf(path: string, token = ""): Promise<number> {
      const headers = { authorization: `Bearer ${token}` };
      const response = await fetch(`http://${HOST}:${plan.httpPort}${path}`, { headers });
      await response.bytes();
      return response.status;
    },
  };
}

testOnProcesses("/healthz waits for a node that hangs, and all who ask meanwhile ask it once", async () => {
  const turned = Promise.withResolvers<void>();
  let pingCount = 0;
  await using door = await doorOf({ ...NODE, ping: () => (pingCount++, turned.promise) });
  const statuses = [1, 2, 3].map(() => door.statusOf("/healthz"));
  await until(() => pingCount > 0, "the node is asked");
  assertEquals(await Promise.race([...statuses, door.statusOf("/nothing")]), 404);
  assertEquals(pingCount, 1);
  turned.resolve();
  assertEquals(await Promise.all(statuses), [200, 200, 200]);
});

testOnProcesses(
  "an error in the node's figures fails that request, and not the node or the next one",
  async () => {
    const said: string[] = [];
    const figures = () => said.length === 0 ? Promise.reject(new TypeError("a bug")) : NODE.figures();
    await using door = await doorOf({ ...NODE, figures, tell: (sentence) => said.push(sentence) });
    assertEquals([await door.statusOf("/metrics"), await door.statusOf("/metrics")], [500, 200]);
    golden("internal-error-log", said);
  },
);

testOnProcesses(
  "a node that stops waits for its port however long that takes, or answers would be lost",
  async () => {
    const [nodeSide, doorSide] = joinedChannels();
    const answered = Promise.withResolvers<void>();
    new Calls(doorSide, { open: () => {}, close: () => answered.promise });
    const door = await openDoorIn(nodeSide, freshPlan(), NODE);
    const { setTimeout } = globalThis;
    // Any time limit is over at once.
    Object.assign(globalThis, { setTimeout: (run: () => void) => setTimeout(run, 0) });
    const closed = door.close().then(() => "closed");
    Object.assign(globalThis, { setTimeout });
    assertEquals(await Promise.race([closed, pause(10).then(() => "waits")]), "waits");
    answered.resolve();
    assertEquals(await closed, "closed");
  },
);

Deno.test("from source, the thread may read the code, and not the keys that lie beside it", () => {
  assertEquals(programPaths().map((path) => path.split("/").at(-1)), ["src", "packraft"]);
});

testOnProcesses("a token that is taken back while the port opens does not count there", async () => {
  const sha256 = await loadSha256();
  const grantOf = (
    name: string,
  ) => ({ name, role: "read", scopes: "everywhere", tokenHash: sha256(name) } as const);
  const access = new AccessPolicy({ grants: [grantOf("old")], sha256 });
  const opening = doorOf({ ...NODE, access });
  access.replace([grantOf("new")]);
  await using door = await opening;
  assertEquals([await door.statusOf("/recent", "old"), await door.statusOf("/recent", "new")], [401, 200]);
});

testOnProcesses("the port of the program speaks HTTP while the thread of its node stands still", async () => {
  const plan = freshPlan();
  const door = await (await startHttpThread())(plan, NODE, undefined);
  try {
    const asking = `fetch("http://${HOST}:${plan.httpPort}/nothing", { signal: AbortSignal.timeout(30000) })`;
    const args = ["eval", `console.log(String((await ${asking}).status))`];
    const { stdout } = new Deno.Command(Deno.execPath(), { args }).outputSync();
    assertEquals(new TextDecoder().decode(stdout), "404\n");
  } finally {
    await door.close();
  }
});
