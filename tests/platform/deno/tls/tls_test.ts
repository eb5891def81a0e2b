import { connect } from "node:net";
import { assertEquals, assertLess, assertMatch, assertRejects } from "@std/assert";
import type { CertifiedName } from "../../../../packraft/mod.ts";
import { linesOf } from "../../../../src/cli/terminal/lines.ts";
import { tlsPlatform } from "../../../../src/client/mod.ts";
import { DEFAULT_LIMITS } from "../../../../src/config/mod.ts";
import { LuidSource } from "../../../../src/node/luids.ts";
import { memorySharesOf } from "../../../../src/node/net/memory_pools.ts";
import { PeerLink } from "../../../../src/node/peers/peer_link.ts";
import { PeerListener } from "../../../../src/node/peers/peer_listener.ts";
import type { AcceptFailure, ByteStream } from "../../../../src/node/platform.ts";
import { peerProblemOf, type Trust } from "../../../../src/node/net/certificate_policy.ts";
import { TroubleLog } from "../../../../src/node/throttled_log.ts";
import { AcceptingPort } from "../../../../src/platform/deno/net/accepting_port.ts";
import { DenoPlatform } from "../../../../src/platform/deno/deno_platform.ts";
import { freePorts } from "../../../../src/platform/deno/net/free_ports.ts";
import { TlsIdentity } from "../../../../src/platform/deno/tls/tls.ts";
import { TlsPort } from "../../../../src/platform/deno/tls/tls_port.ts";
import { HOST, pause, testOnLoopback, told, until, writeAll } from "../../../node/loopback.ts";
import {
  certified,
  CLUSTER,
  credentials,
  FOREIGN,
  forged,
  HOME,
  identityOf,
  serverOnly,
  type Wish,
} from "../certificates.ts";
import { run } from "../../../http/kv_clients.ts";
import { processProblem, testOnProcesses } from "../../../chaos/registration.ts";
import { voteRequestFrame } from "../../../packraft/peer_packets.ts";
import { redact } from "../../../node/redact.ts";
import { goldenFile } from "../../../../tools/golden.ts";
import expected from "./testdata/tls.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const TLS = { clusterId: CLUSTER, tls: { ca: "", optional: false } };
const BOTH = { clusterId: CLUSTER, tls: { ca: "", optional: true } };
const NO_TLS = { clusterId: CLUSTER, tls: undefined };

function nodeNamed(node: number, cluster = CLUSTER): CertifiedName {
  return { cluster, node };
}

/** Node 1 listens; node 2, or whoever claims to be it, sends it messages. */
class Meeting implements AsyncDisposable {
  readonly received: number[] = [];
  readonly said: string[] = [];
  readonly losses: string[] = [];
  readonly #listener: PeerListener;
  readonly #links: PeerLink[] = [];
  #port = 0;

  constructor(readonly trust: Trust = TLS) {
    const { now, after, soon } = new DenoPlatform();
    this.#listener = new PeerListener({
      cluster: () => ({ clusterId: CLUSTER, clusterUid: "0".repeat(32) }),
      node: 1,
      machine: "key-value",
      trust,
      onShortage: () => {},
      luids: new LuidSource(),
      trouble: new TroubleLog((line) => this.said.push(line), now, 0),
      timers: { now, after, soon },
      shares: memorySharesOf(undefined, 0),
      limits: DEFAULT_LIMITS,
      receive: ({ from }) => void this.received.push(from),
      receiveStranger: () => {},
    });
  }

  listen(identity: TlsIdentity | undefined): void {
    const listener = Deno.listen({ hostname: HOST, port: 0 });
    this.#port = listener.addr.port;
    const port = identity === undefined ? new AcceptingPort([listener]) : new TlsPort([listener], identity);
    this.#listener.listenAt(port);
  }

  /** Sends messages as node `from` until something comes of it: both sides are asked. */
  async send(identity: TlsIdentity | undefined, from = 2): Promise<{ there: string; here: string }> {
    const platform = new DenoPlatform(identity && ((...place) => identity.connect(...place)));
    const trust = identity === undefined ? NO_TLS : TLS;
    const link = new PeerLink({
      host: HOST,
      port: this.#port,
      platform,
      lingerMs: 10_000,
      stallMs: 10_000,
      maxQueuedBytes: 1024 * 1024,
      problemOf: (stream) => peerProblemOf(stream, trust, 1),
      onLoss: (reason) => this.losses.push(reason),
    });
    this.#links.push(link);
    const count = this.received.length;
    link.send(voteRequestFrame({ clusterId: CLUSTER, from }));
    await until(() => this.received.length > count || this.losses.length > 0, "it comes, or is lost", 20_000);
    if (this.losses.length > 0) await until(() => this.said.length > 0, "the other side says why", 20_000);
    link.close();
    return { there: this.said.splice(0).join("\n"), here: this.losses.splice(0).join("\n") };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const link of this.#links) link.close();
    await told((done) => this.#listener.close(done));
    await pause(20);
  }
}

testOnLoopback(
  "over TLS a node takes the messages of another node of its cluster, and its own only",
  async () => {
    await using meeting = new Meeting();
    meeting.listen(await identityOf(nodeNamed(1)));
    const second = await identityOf(nodeNamed(2));
    assertEquals(await meeting.send(second), { there: "", here: "" });
    assertEquals(meeting.received, [2]);
    const { there, here } = await meeting.send(second, 3);
    golden("wrong-sender", redact(`${there}\n${here}`));
    assertEquals(meeting.received, [2]);
  },
);

const STRANGERS: readonly (readonly [string, CertifiedName, Wish, string])[] = [
  [
    "another authority's certificate",
    nodeNamed(2),
    { authority: FOREIGN },
    "untrusted-ca",
  ],
  ["a certificate that has ended", nodeNamed(2), { fromDay: -5 }, "expired"],
  ["a certificate that is not valid yet", nodeNamed(2), { fromDay: 5 }, "not-yet-valid"],
  [
    "a client's certificate",
    { cluster: CLUSTER, client: "web" },
    {},
    "client-certificate",
  ],
  [
    "another cluster's certificate",
    nodeNamed(2, "away"),
    {},
    "wrong-cluster",
  ],
];

for (const [what, name, wish, section] of STRANGERS) {
  testOnLoopback(`over TLS ${what} is refused, and both sides are told why`, async () => {
    await using meeting = new Meeting();
    meeting.listen(await identityOf(nodeNamed(1)));
    const { there, here } = await meeting.send(await identityOf(name, wish));
    golden(`inbound-${section}`, redact(`${there}\n${here}`));
    assertEquals(meeting.received, []);
  });

  testOnLoopback(`over TLS nothing is sent to who shows ${what}`, async () => {
    await using meeting = new Meeting();
    meeting.listen(await identityOf(name.node === undefined ? name : { ...name, node: 1 }, wish));
    meeting.said.push("(the other side need not know)");
    const { here } = await meeting.send(await identityOf(nodeNamed(2)));
    golden(`outbound-${section}`, redact(here));
    assertEquals(meeting.received, []);
  });
}

testOnLoopback(
  "a certificate of the trusted authority that is for servers only is not blamed on the authority",
  async () => {
    await using meeting = new Meeting();
    meeting.listen(await identityOf(nodeNamed(1)));
    const { there, here } = await meeting.send(new TlsIdentity(credentials(await serverOnly(nodeNamed(2)))));
    golden("server-only-certificate", redact(`${there}\n${here}`));
    assertEquals(meeting.received, []);
  },
);

testOnLoopback("over TLS nothing is sent to another node than the one that is meant", async () => {
  await using meeting = new Meeting();
  meeting.listen(await identityOf(nodeNamed(3)));
  meeting.said.push("(the other side need not know)");
  const { here } = await meeting.send(await identityOf(nodeNamed(2)));
  golden("wrong-recipient", redact(here));
});

testOnLoopback("a node with TLS refuses who comes without, and both sides are told why", async () => {
  await using meeting = new Meeting();
  meeting.listen(await identityOf(nodeNamed(1)));
  const { there, here } = await meeting.send(undefined);
  golden("plaintext-sender", redact(`${there}\n${here}`));
});

testOnLoopback("while a cluster changes over to TLS, a node takes messages with it and without", async () => {
  await using meeting = new Meeting(BOTH);
  meeting.listen(await identityOf(nodeNamed(1)));
  assertEquals((await meeting.send(undefined)).there, "");
  assertEquals((await meeting.send(await identityOf(nodeNamed(3)), 3)).there, "");
  assertEquals(meeting.received, [2, 3]);
  golden("optional-wrong-sender", redact((await meeting.send(await identityOf(nodeNamed(3)), 2)).there));
});

testOnLoopback("a node without TLS refuses who comes with it, and both sides are told why", async () => {
  await using meeting = new Meeting(NO_TLS);
  meeting.listen(undefined);
  const { there, here } = await meeting.send(await identityOf(nodeNamed(2)));
  golden("plaintext-listener", redact(there, { bytes: /16 03( [0-9a-f]{2})+/g }));
  assertMatch(here, /TLS handshake/);
});

testOnLoopback("a certificate can be replaced, and an authority too, while others trust both", async () => {
  await using meeting = new Meeting();
  const identity = await identityOf(nodeNamed(1));
  meeting.listen(identity);
  const second = await identityOf(nodeNamed(2));
  const renewed = await certified(nodeNamed(1), { authority: FOREIGN });
  identity.renew(credentials(renewed));
  meeting.said.push("(the other side need not know)");
  golden("outbound-untrusted-ca", redact((await meeting.send(second)).here));
  second.renew({ ...second.credentials, ca: second.credentials.ca + FOREIGN.cert });
  assertEquals((await meeting.send(second)).here, "");
  assertEquals(meeting.received, [2]);
});

testOnLoopback(
  "an open connection ends with the certificate of its other side, or with its authority",
  async () => {
    const both = HOME.cert + FOREIGN.cert;
    const own = await certified(nodeNamed(1), { authority: FOREIGN });
    const identity = new TlsIdentity(credentials(own, both));
    const listener = Deno.listen({ hostname: HOST, port: 0 });
    const address = listener.addr;
    const port = new TlsPort([listener], identity);
    const open = new Set<number | undefined>();
    port.begin((stream) => {
      const node = stream.proof?.name?.node;
      open.add(node);
      stream.begin({ came() {}, taken() {}, ended: () => open.delete(node) });
    }, () => {});
    const wishes: [node: number, wish: Wish][] = [
      [2, { authority: HOME }],
      [3, { authority: FOREIGN, fromDay: -1 }],
      [4, { authority: FOREIGN }],
    ];
    const streams = await Promise.all(wishes.map(async ([node, wish]) => {
      const other = new TlsIdentity(credentials(await certified(nodeNamed(node), wish), both));
      return await other.connect(HOST, address.port, new AbortController().signal, { ...port.traffic });
    }));
    const untilOpen = async (...nodes: number[]) => {
      await until(() => open.size === nodes.length, `connections of nodes ${nodes}`);
      assertEquals(open, new Set(nodes));
    };
    await untilOpen(2, 3, 4);
    identity.renew(credentials(own, FOREIGN.cert));
    await untilOpen(3, 4);
    const DAY_MS = 86_400_000;
    identity.proven.closeEnded(Date.now() + 1.5 * DAY_MS);
    await untilOpen(4);
    identity.proven.closeEnded(Date.now() + 3 * DAY_MS);
    await untilOpen();
    for (const stream of streams) stream.close();
    await told((done) => port.close(done));
  },
);

testOnLoopback(
  "a port with TLS tells of a failed accept, goes on, and leaves no descriptor of a connection",
  async () => {
    const listener = Deno.listen({ hostname: HOST, port: 0 });
    const accept = listener.accept.bind(listener);
    const accepted: Deno.TcpConn[] = [];
    const failures: AcceptFailure[] = [];
    listener.accept = async () => {
      if (failures.length === 0) throw Object.assign(new Error("Too many open files"), { code: "EMFILE" });
      const connection = await accept();
      accepted.push(connection);
      return connection;
    };
    const port = new TlsPort([listener], await identityOf(nodeNamed(1)));
    const streams: ByteStream[] = [];
    port.begin((stream) => streams.push(stream), (failure) => failures.push(failure));
    const other = await identityOf(nodeNamed(2));
    const far = await other.connect(HOST, listener.addr.port, new AbortController().signal, {
      ...port.traffic,
    });
    await until(() => streams.length === 1, "the handshake is over");
    assertEquals(failures, [{ message: "Too many open files", isShortage: true }]);
    assertEquals(accepted.map(isClosed), [false]);
    streams[0]?.close();
    await until(() => accepted.every(isClosed), "Deno's own descriptor is closed too");
    far.close();
    await told((done) => port.close(done));
  },
);

function isClosed(connection: Deno.TcpConn): boolean {
  try {
    connection.setNoDelay(true);
    return false;
  } catch (error) {
    return error instanceof Deno.errors.BadResource;
  }
}

testOnLoopback("a handshake does not hide an earlier one of the same address from the limits", async () => {
  // Two listeners stand for a stranger who resets, and comes again from the same port.
  const listeners = [0, 0].map((port) => Deno.listen({ hostname: HOST, port }));
  const accepted: Deno.TcpConn[] = [];
  for (const listener of listeners) {
    const accept = listener.accept.bind(listener);
    listener.accept = async () => {
      const connection = await accept();
      accepted.push(connection);
      return connection;
    };
  }
  const port = new TlsPort(listeners, await identityOf(nodeNamed(1)));
  port.begin(() => {}, () => {});
  const [localPort] = freePorts(HOST, 1);
  const strangers = listeners.map(({ addr }) =>
    connect({ host: HOST, port: addr.port, localAddress: HOST, localPort }).on("error", () => {})
  );
  await until(() => accepted.length === 2, "both are accepted");
  await told((done) => port.close(done));
  await until(() => accepted.every(isClosed), "both are closed");
  for (const stranger of strangers) stranger.destroy();
});

testOnLoopback("what somebody sends after the end of his TLS stays with him", async () => {
  const listener = Deno.listen({ hostname: HOST, port: 0 });
  const port = new TlsPort([listener], await identityOf(nodeNamed(1)));
  const ended: ByteStream[] = [];
  port.begin((stream) => {
    stream.begin({ came: () => ended.push(stream), taken() {}, ended() {} });
    stream.read(new Uint8Array(1));
  }, () => {});
  // It hands on the end of TLS, but not that of TCP.
  using between = Deno.listen({ hostname: HOST, port: 0 });
  const other = await identityOf(nodeNamed(2));
  const opening = other.connect(HOST, between.addr.port, new AbortController().signal, { ...port.traffic });
  const [near, far] = [
    await between.accept(),
    await Deno.connect({ hostname: HOST, port: listener.addr.port }),
  ];
  const handOn = async (from: Deno.Conn, to: Deno.Conn) => {
    const buffer = new Uint8Array(4_096);
    for (let count; (count = await from.read(buffer)) !== null;) {
      await writeAll(to, buffer.subarray(0, count));
    }
  };
  const handing = Promise.allSettled([handOn(near, far), handOn(far, near)]);
  (await opening).close();
  await until(() => ended.length > 0, "the end has come");
  const [noise, most] = [new Uint8Array(256 * 1024), 256];
  let count = 0;
  const sending = (async () => {
    for (; count < most; count++) await writeAll(far, noise);
  })().catch(() => {});
  for (let before = -1; before < count; await pause(50)) before = count;
  const sentCount = count;
  for (const end of [...ended, near, far]) end.close();
  await Promise.all([handing, sending, told((done) => port.close(done))]);
  assertLess(sentCount, most);
});

const nodeProblem = processProblem ??
  await run("node", ["--version"]).then(() => undefined, () => "there is no node here");

/** Connects twice, the second time with the ticket of the first, and prints whether that worked. Deno cannot do it. */
const RESUMING = `
  const { PORT: port, CERT: cert, KEY: key } = process.env;
  const visit = (session, ticketed) => {
    const socket = require("node:tls").connect({ host: "${HOST}", port, cert, key, session, rejectUnauthorized: false });
    socket.once("session", ticketed).once("secureConnect", () => console.log(socket.isSessionReused()));
    socket.on("data", () => socket.destroy());
  };
  visit(undefined, (session) => visit(session, () => {}));
`;

testOnProcesses(
  "a certificate that was refused does not count when its session is resumed",
  async () => {
    const listener = Deno.listen({ hostname: HOST, port: 0 });
    const env = { PORT: `${listener.addr.port}` };
    const port = new TlsPort([listener], await identityOf(nodeNamed(1)));
    const names: (CertifiedName | undefined)[] = [];
    port.begin((stream) => {
      names.push(stream.proof?.name);
      stream.begin({ came() {}, taken() {}, ended() {} });
      stream.write(Uint8Array.of(0));
      stream.close();
    }, () => {});
    const { cert, key } = await certified(nodeNamed(2), { authority: FOREIGN });
    assertEquals(await run("node", ["-e", RESUMING], { ...env, CERT: cert, KEY: key }), "false\ntrue\n");
    assertEquals(names, [undefined, undefined]);
    await told((done) => port.close(done));
  },
  nodeProblem,
);

/** Serves TLS with a certificate that Deno would not serve with, prints its port, and ends with its input. */
const POSING = `
  const { CERT: cert, KEY: key } = process.env;
  const server = require("node:tls").createServer({ cert, key }, (socket) => socket.on("error", () => {}));
  server.listen(0, "${HOST}", () => console.log(server.address().port));
  process.stdin.on("end", () => process.exit()).resume();
`;

testOnProcesses("neither a node nor a client believes a forged certificate of an old version", async () => {
  const { cert, key } = await forged(nodeNamed(3));
  const options: Deno.CommandOptions = {
    args: ["-e", POSING],
    env: { CERT: cert, KEY: key },
    stdin: "piped",
    stdout: "piped",
  };
  await using impostor = new Deno.Command("node", options).spawn();
  const lines = linesOf(impostor.stdout);
  try {
    const port = Number((await lines.next()).value);
    const { signal } = new AbortController();
    const node = await identityOf(nodeNamed(1));
    const stream = await node.connect(HOST, port, signal, { receivedBytes: 0, sentBytes: 0 });
    stream.close();
    assertEquals(stream.proof?.name, undefined);
    const connecting = tlsPlatform({ ca: HOME.cert }).connect({ host: HOST, port }, signal);
    await assertRejects(() => connecting, Error, "certificate");
  } finally {
    await impostor.stdin.close();
    await lines.return();
  }
}, nodeProblem);
