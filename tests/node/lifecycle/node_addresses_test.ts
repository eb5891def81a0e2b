/**
 * Where a node opens its ports, and what it tells the others of where it is.
 *
 * @module
 */
import { assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { DraftyError, PacketReader } from "../../../packraft/mod.ts";
import { RpcClient } from "../../../src/client/mod.ts";
import { parseClusterConfig } from "../../../src/config/mod.ts";
import { freePorts } from "../../../src/platform/deno/net/free_ports.ts";
import { startNode } from "../../../src/server/start.ts";
import type { NodeOptions } from "../../../src/node/mod.ts";
import { HOST, testOnLoopback } from "../loopback.ts";
import { RecordedLog } from "../recorded_log.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/node_addresses.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

/** A name that nobody resolves: whoever looks for the node there does not find it on loopback by chance. */
const NAME = "node1.invalid";

/** Node 1 of one or two runs while `use` does. */
async function withNode(
  given: {
    readonly listen?: string;
    readonly other?: number;
    readonly address?: string;
    readonly isInsecure?: boolean;
  },
  use: (ports: readonly [peer: number, client: number], log: RecordedLog) => Promise<void>,
): Promise<void> {
  const directory = Deno.makeTempDirSync({ prefix: "drafty-place-" });
  const [peer = 0, client = 0, unused = 0] = freePorts(HOST, 3);
  const nodeOf = (id: number, host: string, ports: readonly number[], more = "") =>
    `[[nodes]]\nid = ${id}\nhost = "${host}"\n${more}peer_port = ${ports[0]}\nclient_port = ${ports[1]}\n`;
  const listen = given.listen === undefined ? "" : `listen = "${given.listen}"\n`;
  const other = given.other === undefined ? "" : nodeOf(2, HOST, [given.other, unused]);
  const log = new RecordedLog();
  const options: NodeOptions = {
    config: parseClusterConfig(
      `[cluster]\ninsecure = ${given.isInsecure ?? true}\n${nodeOf(1, NAME, [peer, client], listen)}${other}`,
      "the test",
    ),
    node: 1,
    dataDirectory: `${directory}/1`,
    isNewCluster: true,
    log: log.write,
    ...(given.address === undefined
      ? {}
      : { address: { host: given.address, peerPort: peer, clientPort: client } }),
  };
  const running = await startNode(options);
  try {
    await use([peer, client], log);
  } finally {
    await running.stop();
    Deno.removeSync(directory, { recursive: true });
  }
}

testOnLoopback("a node opens its ports where `listen` says, and is a member where `host` says", async () => {
  await withNode({ listen: HOST }, async ([peerPort, clientPort]) => {
    using client = new RpcClient({ servers: [{ host: HOST, port: clientPort }] });
    const { members } = await client.members();
    assertEquals(members.map(({ host, peerPort, clientPort }) => [host, peerPort, clientPort]), [
      [NAME, peerPort, clientPort],
    ]);
  });
});

testOnLoopback(
  "a node that others could reach without TLS and tokens does not start, and opens nothing",
  async () => {
    const directory = Deno.makeTempDirSync({ prefix: "drafty-place-" });
    const [peer = 0, client = 0] = freePorts(HOST, 2);
    // Whoever holds a port would be told that it is in use, if the node came so far.
    using _busy = Deno.listen({ hostname: "0.0.0.0", port: peer });
    const text =
      `[[nodes]]\nid = 1\nhost = "${NAME}"\nlisten = "0.0.0.0"\npeer_port = ${peer}\nclient_port = ${client}\n`;
    for (const more of ["", '[access]\ntokens = "tokens.toml"\n']) {
      const config = parseClusterConfig(text + more, "the test");
      const error = await assertRejects(
        () => startNode({ config, node: 1, dataDirectory: `${directory}/1`, log: () => {} }),
        DraftyError,
      );
      assertEquals(error.code, "exposed");
    }
    assertEquals([...Deno.readDirSync(directory)], []);
    Deno.removeSync(directory);
  },
);

testOnLoopback(
  "a node that is insecure on purpose says so when it starts, and whenever it is asked",
  async () => {
    await withNode({ listen: "0.0.0.0" }, async ([, port], log) => {
      using client = new RpcClient({ servers: [{ host: HOST, port }] });
      const { warnings = [] } = await client.status();
      golden("insecure-warning", warnings);
      assertStringIncludes(log.lines().join("\n"), warnings[0]!);
    });
    await withNode({ listen: HOST, isInsecure: false }, async ([, port]) => {
      using client = new RpcClient({ servers: [{ host: HOST, port }] });
      assertEquals((await client.status()).warnings, undefined);
    });
  },
);

const WAYS = [{ listen: HOST }, { listen: "0.0.0.0" }, { address: "0.0.0.0" }];
for (const way of WAYS) {
  const [[name, host] = []] = Object.entries(way);
  testOnLoopback(
    `a node tells the others where they find it, not where it listens (${name}: ${host})`,
    async () => {
      using second = Deno.listen({ hostname: HOST, port: 0 });
      await withNode({ ...way, other: second.addr.port }, async ([peerPort], log) => {
        using connection = await second.accept();
        const reader = new PacketReader({ families: ["peer"] });
        const buffer = new Uint8Array(4_096);
        let packet = reader.next();
        while (packet === undefined) {
          reader.push(buffer.slice(0, await connection.read(buffer) ?? 0));
          packet = reader.next();
        }
        assertEquals(packet.family === "peer" && [packet.envelope.host, packet.envelope.peerPort], [
          NAME,
          peerPort,
        ]);
        assertEquals(log.lines({ event: "address_mismatch" }), []);
      });
    },
  );
}
