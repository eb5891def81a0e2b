/** New members of a cluster with a state machine of its own: one with the same machine joins, one with another does not. */
import { assertEquals, assertMatch, assertRejects, fail } from "@std/assert";
import { Counter } from "../../examples/counter/counter.ts";
import { encodeMembership } from "../../packraft/mod.ts";
import {
  ClientClosedError,
  ClusterMismatchError,
  connect,
  RequestError,
  RpcClient,
  UnauthenticatedError,
} from "../../src/client/mod.ts";
import { ConfigError, parseClusterConfig } from "../../src/config/mod.ts";
import { type ServingOptions, startNode } from "../../src/server/mod.ts";
import type { NodeOptions, RunningNode } from "../../src/node/mod.ts";
import { withAnotherMachine } from "../../src/node/lifecycle/fatal_errors.ts";
import { freePorts } from "../../src/platform/deno/net/free_ports.ts";
import { committedUidOf } from "../../src/storage/directory_scan.ts";
import { IdentityError } from "../../src/storage/errors.ts";
import { eventually } from "../chaos/waiting.ts";
import { run } from "../cli/capture.ts";
import { run as runPatiently } from "../cli/patient_capture.ts";
import { HttpCluster } from "../http/http_node.ts";
import { HOST, pause, testOnLoopback, until } from "./loopback.ts";
import { redact } from "./redact.ts";
import { RecordedLog } from "./recorded_log.ts";
import { goldenFile } from "../../tools/golden.ts";
import expected from "./testdata/machine_members.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const decoder = new TextDecoder();

/** The counter on node 1, a client of it, and room for a node 2. */
class Fixture implements AsyncDisposable {
  readonly #ports = freePorts(HOST, 4);
  readonly #directory = Deno.makeTempDirSync({ prefix: "drafty-machine-" });
  readonly #running: RunningNode[] = [];
  readonly server = { host: HOST, port: this.#ports[1] ?? 0 };
  readonly newAddress = { host: HOST, peerPort: this.#ports[2] ?? 0, clientPort: this.#ports[3] ?? 0 };
  readonly client = new RpcClient({ servers: [this.server], timeoutMs: 20_000 });

  async start(name: string, options: Partial<ServingOptions>): Promise<RunningNode> {
    const [peerPort, port] = this.#ports;
    const toml = `[[nodes]]\nid = 1\nhost = "${HOST}"\npeer_port = ${peerPort}\nclient_port = ${port}\n`;
    const config = parseClusterConfig(toml, "the test");
    const dataDirectory = `${this.#directory}/${name}`;
    const node = await startNode({ config, node: 2, dataDirectory, log() {}, ...options });
    this.#running.push(node);
    return node;
  }

  startFirst(options: Partial<ServingOptions> = {}): Promise<RunningNode> {
    return this.start("first", { node: 1, machine: new Counter(), ...options });
  }

  async roleOfNew(): Promise<string | undefined> {
    return (await this.client.members()).members.find(({ id }) => id === 2)?.role;
  }

  async untilNewVotes(): Promise<void> {
    await eventually("node 2 to get its vote", 30_000, async () => await this.roleOfNew() === "voter");
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.client.close();
    await Promise.all(this.#running.map((node) => node.stop()));
    Deno.removeSync(this.#directory, { recursive: true });
  }
}

testOnLoopback(
  "a new member with another state machine, or a faulty one, ends, harms nobody, and joins with the right one",
  async () => {
    await using fixture = new Fixture();
    const { client } = fixture;
    await fixture.startFirst();
    await client.submit("5");
    await client.register(2, fixture.newAddress);
    const members = await client.members();

    const { error, reason } = await (await fixture.start("wrong", { members })).ended;
    assertEquals([error?.code, await fixture.roleOfNew()], ["foreignCluster", "learner"]);
    golden("wrong-state-machine", redact(reason, { directory: /\/.*drafty-[\w-]+/g }));

    const faulty = Object.assign(new Counter(), { apply: () => new Uint8Array() });
    const end = await (await fixture.start("right", { members, machine: faulty })).ended;
    assertEquals([end.error?.code, await fixture.roleOfNew()], ["diverged", "learner"]);
    const warnings = async () => (await client.status()).warnings ?? [];
    golden("diverged", redact(`${await warnings()}`, { index: /(?<=(entry|index) )\d+/g }));

    const machine = new Counter();
    await fixture.start("right", { members, machine });
    await fixture.untilNewVotes();
    assertEquals(decoder.decode((await client.submit("2")).result), "7");
    await until(() => decoder.decode(machine.query()[0]) === "7", "node 2 to count");
    await eventually("the warning to end", 30_000, async () => (await warnings()).length === 0);
  },
);

testOnLoopback(
  "a node that joins waits until it is registered, but not for a leader that needs its vote",
  async () => {
    await using fixture = new Fixture();
    const { client: join } = fixture;
    const first = await fixture.startFirst();
    await join.submit("5");
    const log = new RecordedLog();
    const starting = fixture.start("new", {
      join,
      machine: new Counter(),
      log: log.write,
    });
    await until(() => log.count({ event: "awaiting_registration" }) > 0, "node 2 to wait");
    golden("awaiting-registration", log.lines({ event: "awaiting_registration" })[0]!);
    await join.register(2, fixture.newAddress);
    const second = await starting;
    await fixture.untilNewVotes();

    await Promise.all([first.stop(), second.stop()]);
    await fixture.startFirst();
    await fixture.start("new", { join, machine: new Counter() });
    assertEquals(decoder.decode((await join.submit("2")).result), "7");
  },
);

testOnLoopback(
  "a node does not join a cluster of another name, though its client would talk to any",
  async () => {
    await using fixture = new Fixture();
    await fixture.startFirst();
    const config = parseClusterConfig(
      `[cluster]\nid = "shop"\n[[nodes]]\nid = 1\nhost = "${HOST}"\npeer_port = 1\nclient_port = 2\n`,
      "shop.toml",
    );
    const join = fixture.client;
    golden(
      "wrong-cluster-name",
      (await assertRejects(() => fixture.start("new", { config, join }), ClusterMismatchError)).message,
    );
  },
);

testOnLoopback("nor one of the same name, if its configuration pins another uid", async () => {
  await using fixture = new Fixture();
  await fixture.startFirst();
  const join = fixture.client;
  await join.submit("1");
  const { clusterId, clusterUid } = await join.status();
  const idPin = "ab".repeat(16);
  const config = parseClusterConfig(
    `[cluster]\nid = "${clusterId}"\nexpected_uid = "${idPin}"\n` +
      `[[nodes]]\nid = 1\nhost = "${HOST}"\npeer_port = 1\nclient_port = 2\n`,
    "shop.toml",
  );
  golden(
    "wrong-pin",
    redact(
      (await assertRejects(() => fixture.start("new", { config, join }), ClusterMismatchError)).message,
      {
        clusterUid,
        idPin,
      },
    ),
  );
});

for (const isRegistered of [true, false]) {
  const where = isRegistered ? "has a member with its id" : "would have to register it";
  testOnLoopback(
    `a node with data does not join another cluster of the same name that ${where}`,
    async () => {
      await using own = new Fixture();
      await using other = new Fixture();
      await Promise.all([own.startFirst(), other.startFirst()]);
      await own.client.submit("5");
      await own.client.register(2, own.newAddress);
      const second = await own.start("new", { join: own.client, machine: new Counter() });
      await own.untilNewVotes();
      await second.stop();
      await other.client.submit("1");
      if (isRegistered) await other.client.register(2, other.newAddress);
      const [ours, theirs] = await Promise.all([own.client.status(), other.client.status()]);

      // The advice to register it is wrong already. The test must not wait with it.
      const log: NodeOptions["log"] = (_, details) =>
        void (details?.fields?.event === "awaiting_registration" && other.client.close());
      const error = await assertRejects(
        () => own.start("new", { join: other.client, machine: new Counter(), log }),
        IdentityError,
      );
      assertEquals(error.code, "foreignCluster");
      assertMatch(error.message, new RegExp(`${ours.clusterUid}.*${theirs.clusterUid}`));

      await own.start("new", { join: own.client, machine: new Counter() });
      assertEquals(decoder.decode((await own.client.submit("2")).result), "7");
    },
  );
}

Deno.test("a uid that was never committed does not keep a node from its cluster", () => {
  const member = {
    id: 1,
    role: "voter",
    life: 0,
    admission: 0,
    host: HOST,
    peerPort: 1,
    clientPort: 2,
  } as const;
  const data = encodeMembership({ clusterUid: "ab".repeat(16), hasAddresses: false, members: [member] });
  const entries = [{ index: 2, term: 1, kind: "configuration", data }] as const;
  const noFiles = { segments: [], snapshots: [] };
  assertEquals(committedUidOf(noFiles, entries, 1), "");
  assertEquals(committedUidOf(noFiles, entries, 2), "ab".repeat(16));
});

testOnLoopback("a node with a pin and without a cluster says that no new cluster can begin", async () => {
  const idPin = "ab".repeat(16);
  await using cluster = new HttpCluster(3, `expected_uid = "${idPin}"`);
  await cluster.start(3);
  golden("pinned", cluster.log.lines({ event: "cluster_pinned" }));
});

testOnLoopback("with a pin, a node waits for one that does not know its cluster yet", async () => {
  await using fixture = new Fixture();
  const toml = `[cluster]\nexpected_uid = "${"ab".repeat(16)}"\n` +
    `[[nodes]]\nid = 1\nhost = "${HOST}"\npeer_port = 1\nclient_port = 2\n`;
  const config = parseClusterConfig(toml, "shop.toml");
  const uids = ["", "", "cd".repeat(16)];
  const join = {
    status: () =>
      Promise.resolve({
        clusterId: config.clusterId,
        clusterUid: uids.shift() ?? "",
        get configuration() {
          return fail("read the members of an unverified cluster");
        },
      }),
    members: () => fail("it asks a stranger for the members"),
  };
  await assertRejects(() => fixture.start("new", { config, join }), ClusterMismatchError, "cdcd");
});

testOnLoopback(
  "a token that is not known keeps a new node from joining, and no member from starting",
  async () => {
    await using fixture = new Fixture();
    const first = await fixture.startFirst();
    await fixture.client.submit("1");
    const refuse = () => Promise.reject(new UnauthenticatedError("this token is not known"));
    const join = { status: refuse, members: refuse, explain: refuse };
    await assertRejects(() => fixture.start("new", { join }), UnauthenticatedError);
    await first.stop();
    await fixture.startFirst({ join });
    await fixture.client.submit("1");
  },
);

testOnLoopback("the public client administers a cluster that runs a custom state machine", async () => {
  await using fixture = new Fixture();
  await fixture.startFirst();
  const servers = [fixture.server];
  await using client = await connect({ servers, timeoutMs: 20_000 });
  const { cluster, stateMachine } = client;
  const { index } = await stateMachine.submit("5");
  const status = await cluster.status();
  assertEquals([status.node, status.leader, status.appliedIndex >= index], [1, 1, true]);
  assertEquals((await cluster.snapshot()).index >= index, true);

  await cluster.addMember(2, { ...fixture.newAddress, clientPort: 1 });
  const { members } = await cluster.updateMember(2, fixture.newAddress);
  assertEquals(members[1], { id: 2, role: "learner", endpoints: [], ...fixture.newAddress });
  await fixture.start("new", { join: { servers }, machine: new Counter() });
  await fixture.untilNewVotes();
  await eventually(
    "the transfer",
    30_000,
    () => cluster.transferLeadership(2).then(({ leader }) => leader === 2, () => false),
  );
  assertEquals((await cluster.removeMember(1)).members.map(({ id }) => id), [2]);
  assertEquals(decoder.decode((await stateMachine.query("")).results[0]), "5");
});

testOnLoopback("aborting join.signal cancels the startup", async () => {
  await using fixture = new Fixture();
  await fixture.startFirst();
  const controller = new AbortController();
  const join = { servers: [fixture.server], signal: controller.signal };
  // The node first logs when it starts to wait.
  await assertRejects(
    () => fixture.start("new", { join, log: () => controller.abort(new RangeError()) }),
    RangeError,
  );
});

testOnLoopback("a node gives up joining when its client is closed", async () => {
  await using fixture = new Fixture();
  const join = new RpcClient({ servers: [fixture.server] });
  const starting = fixture.start("new", { join });
  join.close();
  await assertRejects(() => starting, ClientClosedError);
});

testOnLoopback(
  "nobody is told to start drafty itself as a member of a cluster with another machine",
  async () => {
    await using fixture = new Fixture();
    await fixture.startFirst();
    const server = `${HOST}:${fixture.server.port}`;
    const address = Object.values(fixture.newAddress).join(":");
    const advice = new RegExp(`"counter".*${server}`);
    assertMatch((await run("client", "--server", server, "register", "2", address)).err, advice);
    assertMatch((await runPatiently("explain", "--server", server)).out, advice);
  },
);

Deno.test("a node of another machine is told to keep its directory if that holds any entry", () => {
  const options = { node: 2, dataDirectory: "data/2" } as NodeOptions;
  const { message } = withAnotherMachine(options, { own: "key-value", theirs: "counter", hasEntries: true });
  golden("keep-directory", message);
});

testOnLoopback("a leader does not log its own name for a level while a member has another", async () => {
  await using fixture = new Fixture();
  const { client } = fixture;
  const first = await fixture.startFirst();
  await client.register(2, fixture.newAddress);
  const members = await client.members();
  const second = await fixture.start("new", { members, machine: new Counter(), levels: ["2.0"] });
  await fixture.untilNewVotes();
  await first.stop();
  const canary = await fixture.startFirst({ levels: ["2.0-rc1"] });
  await client.submit("1"); // the leader, whichever it is, has heard the other
  await pause(1_000); // it would raise the level within an election timeout
  assertEquals((await client.status()).configuration.levels, undefined);

  await canary.stop();
  await fixture.startFirst({ levels: ["2.0"] });
  await eventually(
    "the level to rise",
    30_000,
    async () => `${(await client.status()).configuration.levels}` === "2.0",
  );
  await second.stop();
  assertEquals((await second.ended).error, undefined);
});

testOnLoopback(
  "a node that joins does not wait for a cluster that demands TLS of a client without",
  async () => {
    await using fixture = new Fixture();
    const refuse = () => Promise.reject(new RequestError("this node refuses the connection", "noTls"));
    const join = { status: refuse, members: refuse, explain: refuse };
    assertEquals((await assertRejects(() => fixture.start("new", { join }), ConfigError)).field, "tls");
  },
);
