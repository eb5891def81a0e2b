/** What a program may give `startNode` by mistake: options of the wrong type, and a log that fails. */
import { fileURLToPath } from "node:url";
import { assertEquals, assertRejects, fail } from "@std/assert";
import { RpcClient } from "../../../src/client/mod.ts";
import { ConfigError, parseClusterConfig } from "../../../src/config/mod.ts";
import { type ServingOptions, startNode } from "../../../src/server/mod.ts";
import { freePorts } from "../../../src/platform/deno/net/free_ports.ts";
import { StorageError } from "../../../src/storage/errors.ts";
import { Counter } from "../../../examples/counter/counter.ts";
import { testOnProcesses } from "../../chaos/registration.ts";
import { HOST, testOnLoopback } from "../loopback.ts";
import { RecordedLog } from "../recorded_log.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/start_options.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

/** Options that are right, for a node alone. */
function rightOptions(): ServingOptions & Disposable {
  const [peerPort, port] = freePorts(HOST, 2);
  const toml = `[[nodes]]\nid = 1\nhost = "${HOST}"\npeer_port = ${peerPort}\nclient_port = ${port}\n`;
  const directory = Deno.makeTempDirSync({ prefix: "drafty-options-" });
  return {
    config: parseClusterConfig(toml, "the test"),
    node: 1,
    dataDirectory: `${directory}/1`,
    machine: new Counter(),
    log() {},
    [Symbol.dispose]: () => Deno.removeSync(directory, { recursive: true }),
  };
}

const WRONG = {
  dataDirectory: new URL("file:///tmp"),
  config: "cluster.toml",
  join: "localhost:9001",
  node: "1",
  log: console,
  levels: "v2",
  address: "localhost:8001:9001",
  machine: null,
  members: [],
  advise: "call me",
  adviseOnCluster: "call me",
  // As they come from the environment.
  isRejoining: "true",
  isNewCluster: "true",
  hasConsole: "false",
  serverMsgs: "0",
  clientMsgs: "0",
  isPolite: 1,
};

testOnLoopback("an option of the wrong type is named", async () => {
  using options = rightOptions();
  for (const [field, value] of Object.entries(WRONG)) {
    const error = await assertRejects(() => startNode({ ...options, [field]: value }), ConfigError, field);
    assertEquals(error.field, field);
  }
  assertEquals((await assertRejects(() => startNode(undefined as never), ConfigError)).field, "config");
});

testOnProcesses("a node keeps its relative directory when the program goes to another one", async () => {
  using options = rightOptions();
  const home = options.dataDirectory.replace(/\/1$/, "");
  Deno.mkdirSync(`${home}/elsewhere`);
  // In a process of its own: the tests of other files share the directory of this one.
  const program = `
    import { connect, startNode } from "${import.meta.resolve("../../../mod.ts")}";
    const node = await startNode({ config: ${
    JSON.stringify(options.config)
  }, node: 1, dataDirectory: "1", log() {} });
    Deno.chdir("elsewhere");
    const client = await connect({ servers: [{ host: "${HOST}", port: node.address.clientPort }], timeoutMs: 20000 });
    await client.put("colour", "green");
    await client.cluster.snapshot();
    await client.close();
    await node.stop();`;
  const args = ["eval", "--config", fileURLToPath(import.meta.resolve("../../../deno.json")), program];
  const { success, stderr } = await new Deno.Command(Deno.execPath(), { args, cwd: home }).output();
  assertEquals(success, true, new TextDecoder().decode(stderr));
  assertEquals(
    [...Deno.readDirSync(options.dataDirectory)].some(({ name }) => name.startsWith("snapshot-")),
    true,
  );
});

testOnLoopback("a directory that cannot be has a code, also before the node knows its address", async () => {
  using options = rightOptions();
  const dataDirectory = options.dataDirectory + "x".repeat(300);
  await assertRejects(() => startNode({ ...options, node: 2, dataDirectory }), StorageError);
});

testOnLoopback("a start warns if the machine has another digest than its snapshot", async () => {
  using options = rightOptions();
  const first = await startNode(options);
  using client = new RpcClient({
    servers: [{ host: HOST, port: first.address.clientPort }],
    timeoutMs: 20_000,
  });
  await client.submit("2");
  await client.snapshot();
  await first.stop();
  const warningsWith = async (machine: Counter) => {
    const log = new RecordedLog();
    await (await startNode({ ...options, machine, log: log.write })).stop();
    return log.count({ event: "digest_mismatch" });
  };
  assertEquals(await warningsWith(new Counter()), 0);
  assertEquals(await warningsWith(Object.defineProperty(new Counter(), "digest", { value: 7 })), 1);
});

testOnLoopback(
  "a capture that throws ends the node, and a mended machine has all that was written",
  async () => {
    using options = rightOptions();
    const machine = Object.assign(new Counter(), { capture: () => fail("oh") });
    const first = await startNode({ ...options, machine });
    const servers = [{ host: HOST, port: first.address.clientPort }];
    using client = new RpcClient({ servers, timeoutMs: 20_000 });
    await client.submit("2");
    const givenUp = new AbortController();
    const snapshot = assertRejects(() => client.snapshot({ signal: givenUp.signal }));
    assertEquals((await first.ended).error?.code, "brokenMachine");
    givenUp.abort();
    await snapshot;
    const second = await startNode(options);
    await using _running = { [Symbol.asyncDispose]: () => second.stop() };
    assertEquals(new TextDecoder().decode((await client.submit("1")).result), "3");
  },
);

const FAILING_LOGS = { throws: () => fail("closed"), rejects: () => Promise.reject(new Error("closed")) };

for (const [what, log] of Object.entries(FAILING_LOGS)) {
  testOnLoopback(`a log that ${what} ends neither the node nor the program`, async () => {
    using options = rightOptions();
    const node = await startNode({ ...options, log });
    await using _running = { [Symbol.asyncDispose]: () => node.stop() };
    using client = new RpcClient({
      servers: [{ host: HOST, port: node.address.clientPort }],
      timeoutMs: 20_000,
    });
    assertEquals(new TextDecoder().decode((await client.submit("2")).result), "2");
  });
}

testOnLoopback("two nodes cannot share one state machine, but one may have it after the other", async () => {
  using first = rightOptions();
  using other = rightOptions();
  const second = { ...other, machine: first.machine } as ServingOptions;
  await assertRejects(() => startNode({ ...first, node: 7 }), Error, "7");
  const node = await startNode(first);
  try {
    golden(
      "shared-state-machine",
      (await assertRejects(async () => (await startNode(second)).stop(), ConfigError)).message,
    );
  } finally {
    await node.stop();
  }
  await (await startNode(second)).stop();
});
