/** What a program may give `startNode` by mistake: options of the wrong type, and a log that fails. */
import { assertEquals, assertRejects, fail } from "@std/assert";
import { DraftyClient } from "../../src/client/mod.ts";
import { ConfigError, parseClusterConfig } from "../../src/config/mod.ts";
import { type ServingOptions, startNode } from "../../src/gateways/mod.ts";
import { freePorts } from "../../src/platform/deno/free_ports.ts";
import { StorageError } from "../../src/storage/errors.ts";
import { Counter } from "../../examples/counter/counter.ts";
import { HOST, testOnLoopback } from "./loopback.ts";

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
};

testOnLoopback("an option of the wrong type is named", async () => {
  using options = rightOptions();
  for (const [field, value] of Object.entries(WRONG)) {
    const error = await assertRejects(() => startNode({ ...options, [field]: value }), ConfigError, field);
    assertEquals(error.field, field);
  }
});

testOnLoopback("a directory that cannot be has a code, also before the node knows its address", async () => {
  using options = rightOptions();
  const dataDirectory = options.dataDirectory + "x".repeat(300);
  await assertRejects(() => startNode({ ...options, node: 2, dataDirectory }), StorageError);
});

const FAILING_LOGS = { throws: () => fail("closed"), rejects: () => Promise.reject(new Error("closed")) };

for (const [what, log] of Object.entries(FAILING_LOGS)) {
  testOnLoopback(`a log that ${what} ends neither the node nor the program`, async () => {
    using options = rightOptions();
    const node = await startNode({ ...options, log });
    await using _running = { [Symbol.asyncDispose]: () => node.stop() };
    using client = new DraftyClient({
      servers: [{ host: HOST, port: node.address.clientPort }],
      timeoutMs: 20_000,
    });
    assertEquals(new TextDecoder().decode((await client.submit("2")).result), "2");
  });
}
