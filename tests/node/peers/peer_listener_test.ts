import { assertEquals, assertMatch } from "@std/assert";
import { encodePacket, type PeerEnvelope } from "../../../packraft/mod.ts";
import { DEFAULT_LIMITS } from "../../../src/config/mod.ts";
import { TroubleLog } from "../../../src/node/throttled_log.ts";
import { LuidSource } from "../../../src/node/luids.ts";
import { memorySharesOf } from "../../../src/node/net/memory_pools.ts";
import { answerable, PeerListener } from "../../../src/node/peers/peer_listener.ts";
import { AcceptingPort } from "../../../src/platform/deno/net/accepting_port.ts";
import { voteRequestFrame } from "../../packraft/peer_packets.ts";
import { closeIfOpen, countToEnd, HOST, pause, PLATFORM, testOnLoopback, told, until } from "../loopback.ts";
import { redact } from "../redact.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/peer_listener.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

class Fixture implements AsyncDisposable {
  readonly received: string[] = [];
  readonly said: string[] = [];
  readonly strangers: number[] = [];
  /** Where the last of them is answered. */
  strangerAt = "";
  readonly #listener: PeerListener;
  readonly #port: number;
  readonly #clients: Deno.TcpConn[] = [];
  nowMs = 0;

  constructor() {
    const listener = Deno.listen({ hostname: HOST, port: 0 });
    this.#port = listener.addr.port;
    const now = () => this.nowMs;
    this.#listener = new PeerListener({
      cluster: () => ({ clusterId: "home", clusterUid: "0".repeat(32) }),
      node: 1,
      machine: "key-value",
      trust: { clusterId: "home", tls: undefined },
      onShortage: () => {},
      luids: new LuidSource(),
      trouble: new TroubleLog((line) => this.said.push(line), now, 0),
      timers: { now, after: PLATFORM.after, soon: PLATFORM.soon },
      shares: memorySharesOf(undefined, 0),
      limits: DEFAULT_LIMITS,
      receive: ({ from, luid }, message) => void this.received.push(`${message.type} of ${from}, ${luid}`),
      receiveStranger: ({ from, host, peerPort }) => {
        this.strangers.push(from);
        this.strangerAt = `${host}:${peerPort}`;
      },
    });
    this.#listener.listenAt(new AcceptingPort([listener]));
  }

  async connect(): Promise<Deno.TcpConn> {
    const client = await Deno.connect({ hostname: HOST, port: this.#port });
    this.#clients.push(client);
    return client;
  }

  /** Sends bytes on a connection of their own and waits until the node closes it; it must answer nothing. */
  async refuses(bytes: Uint8Array): Promise<string> {
    const client = await this.connect();
    await client.write(bytes);
    assertEquals(await countToEnd(client), 0);
    await until(() => this.said.length > 0, "it is said");
    return this.said.splice(0).join("\n");
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await told((done) => this.#listener.close(done));
    for (const client of this.#clients) closeIfOpen(client);
    await pause(5);
  }
}

function peerFrame(change: Partial<PeerEnvelope> = {}): Uint8Array {
  return voteRequestFrame({ clusterId: "home", ...change });
}

testOnLoopback(
  "PeerListener takes messages of members, many on a connection, and answers nothing",
  async () => {
    await using fixture = new Fixture();
    const client = await fixture.connect();
    await client.write(peerFrame());
    await client.write(peerFrame({ from: 3 }));
    await client.closeWrite();
    assertEquals(await countToEnd(client), 0);
    assertEquals(fixture.received, [2, 3].map((from) => `RequestVoteRequest of ${from}, peer-message-9`));
    assertEquals(fixture.said, []);
  },
);

testOnLoopback(
  "PeerListener closes to who is no member, of another cluster, or looks for another node",
  async () => {
    await using fixture = new Fixture();
    golden("wrong-cluster-name", redact(await fixture.refuses(peerFrame({ clusterId: "away" }))));
    golden(
      "wrong-cluster-uid",
      redact(
        await fixture.refuses(
          peerFrame({ clusterUid: "1".repeat(32), from: 3, host: "victim.example", peerPort: 9 }),
        ),
        { theirs: "1".repeat(32) },
      ),
    );
    assertEquals(fixture.strangers, [2, 3], "it is told so");
    assertEquals(fixture.strangerAt, `${HOST}:9`, "and only where it speaks from");
    golden("wrong-recipient", await fixture.refuses(peerFrame({ to: 2 })));
    golden("own-id", await fixture.refuses(peerFrame({ from: 1 })));
    golden("id-out-of-range", await fixture.refuses(peerFrame({ from: 65_536 })));
    assertEquals(fixture.received, []);
  },
);

testOnLoopback("PeerListener changes nothing for bytes that are no message of a peer", async () => {
  await using fixture = new Fixture();
  const request = encodePacket({
    family: "request",
    envelope: { transactionId: "t" },
    message: { type: "PingRequest" },
  });
  golden("client-frame", await fixture.refuses(request));
  golden("http-request", await fixture.refuses(new TextEncoder().encode("GET / HTTP/1.1\r\n\r\n")));
  const damaged = peerFrame();
  damaged[damaged.length - 1] = (damaged.at(-1) ?? 0) ^ 1;
  assertMatch(await fixture.refuses(damaged), /peer-connection-3\b.*checksum/);
  assertEquals(fixture.received, []);
});

testOnLoopback(
  "PeerListener takes what came before a message that it refuses, and nothing after",
  async () => {
    await using fixture = new Fixture();
    const bytes = new Uint8Array([...peerFrame(), ...peerFrame({ to: 9 }), ...peerFrame()]);
    golden("wrong-recipient-mid-stream", await fixture.refuses(bytes));
    assertEquals(fixture.received.length, 1);
  },
);

testOnLoopback("PeerListener closes a connection that says nothing for five seconds", async () => {
  await using fixture = new Fixture();
  const client = await fixture.connect();
  await pause(20);
  fixture.nowMs = 5_001;
  assertEquals(await countToEnd(client), 0);
  golden("idle", fixture.said);
});

Deno.test("who does not show the uid of the cluster is answered only where he speaks from", () => {
  const own = { clusterId: "home", clusterUid: "0".repeat(32) };
  const connectionFrom = (remote: string) => ({
    localHost: "10.0.0.1",
    remoteHost: remote,
  });
  const answered = (clusterUid: string, host: string, remote: string, cluster = own) => {
    const said = {
      clusterId: "home",
      from: 2,
      to: 1,
      life: 0,
      wallMs: 0,
      level: 0,
      luid: "m",
      peerPort: 7002,
      addressIndex: 9,
    };
    const envelope = answerable({ ...said, clusterUid, host }, cluster, connectionFrom(remote));
    return `${envelope.host}:${envelope.peerPort} ${envelope.addressIndex}`;
  };
  assertEquals(answered(own.clusterUid, "node2.example", "10.0.0.2"), "node2.example:7002 9");
  assertEquals(answered("", "victim.example", "10.0.0.2"), "10.0.0.2:7002 9");
  assertEquals(answered("1".repeat(32), "10.0.0.9", "10.0.0.2"), "10.0.0.2:7002 9");
  assertEquals(answered("", "127.0.0.1", "10.0.0.2"), "10.0.0.2:7002 9", "nor a service of this machine");
  assertEquals(answered("", "127.0.0.5", "127.0.0.1"), "127.0.0.5:7002 9", "another node of this machine");
  assertEquals(answered("", "127.0.0.1", "10.0.0.1"), "127.0.0.1:7002 9");
  const newborn = { clusterId: "home", clusterUid: "" };
  assertEquals(answered("1".repeat(32), "node2.example", "10.0.0.2", newborn), "node2.example:7002 9");
});
