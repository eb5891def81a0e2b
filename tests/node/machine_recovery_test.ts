/** What docs/machines.md advises when a cluster with a machine of its own cannot go on: `recoverDirectory`. */
import { assert, assertEquals, assertThrows, fail } from "@std/assert";
import { Counter } from "../../examples/counter/counter.ts";
import {
  DraftyError,
  type NodeOptions,
  parseClusterConfig,
  recoverDirectory,
  type RecoveryOptions,
  type RunningNode,
  startNode,
} from "../../node.ts";
import { RpcClient } from "../../src/client/mod.ts";
import { freePorts } from "../../src/platform/deno/net/free_ports.ts";
import { DenoFileSystem } from "../../src/platform/deno/mod.ts";
import { ReplicatedState } from "../../src/state_machine/mod.ts";
import { SimDisk } from "../../src/platform/virtual/disk.ts";
import { readSurvivor, writeNewBeginning } from "../../src/replica/force_new_cluster.ts";
import { inspectDirectory } from "../../src/storage/inspect.ts";
import { HOST, pause, testOnLoopback } from "./loopback.ts";

const decoder = new TextDecoder();

/** Two nodes, so that the loss of one is the loss of the majority. */
class Pair implements AsyncDisposable {
  readonly directory = Deno.makeTempDirSync({ prefix: "drafty-recovery-" });
  readonly #ports = freePorts(HOST, 4);
  readonly #running: RunningNode[] = [];

  addressOf(node: number) {
    const [peerPort = 0, clientPort = 0] = this.#ports.slice(2 * node - 2);
    return { host: HOST, peerPort, clientPort };
  }

  async start(node: number, options: Partial<NodeOptions> = {}): Promise<RunningNode> {
    const toml = [1, 2].map((id) => {
      const { peerPort, clientPort } = this.addressOf(id);
      return `[[nodes]]\nid = ${id}\nhost = "${HOST}"\npeer_port = ${peerPort}\nclient_port = ${clientPort}\n`;
    });
    const config = parseClusterConfig(toml.join(""), "the test");
    const usual = { config, node, dataDirectory: `${this.directory}/${node}`, machine: new Counter() };
    const running = await startNode({ ...usual, log() {}, ...options });
    this.#running.push(running);
    return running;
  }

  connect(): RpcClient {
    return new RpcClient({
      servers: [{ host: HOST, port: this.addressOf(1).clientPort }],
      timeoutMs: 20_000,
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#running.map((node) => node.stop()));
    Deno.removeSync(this.directory, { recursive: true });
  }
}

testOnLoopback(
  "recoverDirectory() makes a cluster of what one node has, once, and others join it",
  async () => {
    await using pair = new Pair();
    const [first, second] = [await pair.start(1), await pair.start(2)];
    using lost = pair.connect();
    await lost.submit("5");
    await lost.snapshot();
    await lost.submit("2");
    const lostClusterUid = (await lost.members()).clusterUid;
    const recover = (options: Partial<RecoveryOptions> = {}) =>
      recoverDirectory({
        dataDirectory: `${pair.directory}/1/./`,
        machine: new Counter(),
        lostClusterUid,
        ...options,
      });
    const codeOf = (options?: Partial<RecoveryOptions>) =>
      assertThrows(() => recover(options), DraftyError).code;

    assertEquals(codeOf(), "directoryInUse");
    await Promise.all([first.stop(), second.stop()]);
    assertEquals(codeOf({ machine: undefined }), "foreignDirectory");
    assertEquals(codeOf({ lostClusterUid: "0".repeat(32) }), "foreignDirectory");
    assertEquals(codeOf({ dataDirectory: `${pair.directory}/none` }), "badDirectory");
    assertEquals(codeOf({ dataDirectory: pair.directory }), "badDirectory");
    assertEquals([...Deno.readDirSync(pair.directory)].map(({ name }) => name).toSorted(), ["1", "2"]);
    const damaged = `${pair.directory}/2/log-0000000000000001.pack`;
    const bytes = Deno.readFileSync(damaged);
    // In the last write. The node has sealed its log after that, so this is no torn tail.
    Deno.writeFileSync(damaged, bytes.map((byte, at) => at === bytes.length - 60 ? ~byte : byte));
    assertEquals(codeOf({ dataDirectory: `${pair.directory}/2` }), "corruptLog");
    assert(recover({ dataDirectory: `${pair.directory}/2`, acceptsDamage: true }) !== undefined);
    const uidOfFirst = () => inspectDirectory(new DenoFileSystem(), `${pair.directory}/1`).clusterUid;
    assertEquals(uidOfFirst(), lostClusterUid);
    const recovery = recover();
    assertEquals(uidOfFirst(), recovery?.clusterUid);
    assert(recovery !== undefined && Deno.statSync(recovery.keptAs).isDirectory);
    assertEquals(codeOf(), "foreignDirectory", "a second call would split the new cluster");

    await pair.start(1);
    using client = pair.connect();
    const { result, index } = await client.submit("1");
    assertEquals([decoder.decode(result), index > recovery.index], ["8", true]);

    await client.register(2, pair.addressOf(2));
    const [machine, members] = [new Counter(), await client.members()];
    assertEquals(members.clusterUid, recovery.clusterUid);
    await pair.start(2, { machine, members, dataDirectory: `${pair.directory}/2 anew` });
    while ((await client.members()).members.some(({ role }) => role !== "voter")) await pause(20);
    assertEquals(decoder.decode(machine.query()[0]), "8");
  },
);

testOnLoopback("a recovery whose machine fails to capture leaves no file open", async () => {
  await using pair = new Pair();
  const nodes = [await pair.start(1), await pair.start(2)];
  using client = pair.connect();
  await client.submit("5");
  await Promise.all(nodes.map((node) => node.stop()));
  const machine = Object.assign(new Counter(), { capture: () => fail("no pages") });
  const survivor = readSurvivor(new DenoFileSystem(), `${pair.directory}/1`, new ReplicatedState(machine));
  const disk = new SimDisk({ random: () => 0 });
  const beginning = { clusterUid: "0".repeat(32), drawId: () => new Uint8Array(16) };
  assertThrows(() => writeNewBeginning(disk, "new", survivor, beginning), DraftyError, "no pages");
  assertEquals([...disk.handles], []);
});
