import { assertEquals, assertInstanceOf, assertRejects, assertThrows } from "@std/assert";
import { freePorts } from "../../../../src/platform/deno/net/free_ports.ts";
import type { AcceptingPort } from "../../../../src/platform/deno/net/accepting_port.ts";
import {
  closePorts,
  ListenError,
  listenOn,
  openPorts,
  portWarning,
  rangesOf,
} from "../../../../src/platform/deno/net/listen.ts";
import { LuidSource } from "../../../../src/node/luids.ts";
import { HOST, testOnLoopback, until } from "../../../node/loopback.ts";
import { redact } from "../../../node/redact.ts";
import { goldenFile } from "../../../../tools/golden.ts";
import expected from "./testdata/listen.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

testOnLoopback("listenOn() names the field, the port and the fix when the port is in use", () => {
  using listener = Deno.listen({ hostname: HOST, port: 0 });
  const { port } = listener.addr;
  const error = assertThrows(() => listenOn(HOST, port, "peer"));
  assertInstanceOf(error, ListenError);
  assertEquals(error.fault, "operator");
  golden("in-use", redact(error.message, { port }));
  return Promise.resolve();
});

testOnLoopback("listenOn() refuses an address that is not of this machine with one line", () => {
  const error = assertThrows(() => listenOn("192.0.2.1", 4_000, "client"));
  assertInstanceOf(error, ListenError);
  golden("foreign-address", error.message);
  assertEquals(error.message.includes("\n"), false);
  return Promise.resolve();
});

/** A name that has these addresses, and two ports that are free there. */
function named(...addresses: string[]) {
  const [peerPort = 0, clientPort = 0] = freePorts(HOST, 2);
  return { address: { host: "node1", peerPort, clientPort }, lookup: () => Promise.resolve(addresses) };
}

testOnLoopback("openPorts() listens at all addresses of a name that this machine has", async () => {
  const { address, lookup } = named("127.0.0.1", "192.0.2.1", "127.0.0.2");
  const ports = await openPorts(address, () => {}, lookup);
  const places = [ports.peer, ports.client].flatMap((port) => (port as AcceptingPort).listeners).map((
    { addr: { hostname, port } },
  ) => `${hostname} ${port}`);
  closePorts(ports);
  const { peerPort, clientPort } = address;
  assertEquals(places, [
    `127.0.0.1 ${peerPort}`,
    `127.0.0.2 ${peerPort}`,
    `127.0.0.1 ${clientPort}`,
    `127.0.0.2 ${clientPort}`,
  ]);
});

testOnLoopback("openPorts() tells if others cannot find the node where its name is here", async () => {
  const told: string[] = [];
  const { address, lookup } = named("127.0.1.1");
  closePorts(await openPorts(address, (sentence) => told.push(sentence), lookup));
  assertEquals(told.length, 1);
  golden("loopback-only", told.join());
});

testOnLoopback("openPorts() refuses a name without an address, and says where one can be given", async () => {
  const { address } = named();
  const lookup = () => Promise.reject(new Error("ENOTFOUND"));
  const error = await assertRejects(() => openPorts(address, () => {}, lookup), ListenError);
  golden("unknown-host", error.message);
});

testOnLoopback(
  "openPorts() refuses a port that somebody listens on at once, and lets go of the other",
  async () => {
    const [peerPort = 0, clientPort = 0] = freePorts(HOST, 2);
    using _taken = Deno.listen({ hostname: HOST, port: clientPort });
    const address = { host: HOST, peerPort, clientPort };
    golden(
      "client-port-in-use",
      redact((await assertRejects(() => openPorts(address, () => {}), ListenError)).message, { clientPort }),
    );
    listenOn(HOST, peerPort, "peer").close();
  },
);

testOnLoopback("openPorts() waits for a port that only a connection holds, and says so", async () => {
  using listener = Deno.listen({ hostname: HOST, port: 0 });
  const holder = await Deno.connect({ hostname: HOST, port: listener.addr.port });
  const other = await listener.accept();
  const [clientPort = 0] = freePorts(HOST, 1);
  const peerPort = holder.localAddr.port;
  const told: string[] = [];
  const isOfHolder = (sentence: string) => sentence.includes(`peer_port ${peerPort}`);
  const opening = openPorts({ host: HOST, peerPort, clientPort }, (sentence) => told.push(sentence));
  await until(() => told.some(isOfHolder), "it is told");
  // Who closes first keeps the port for a minute: that must be the other side.
  other.close();
  assertEquals(await holder.read(new Uint8Array(1)), null);
  holder.close();
  closePorts(await opening);
  assertEquals(told.filter(isOfHolder).length, 1);
  golden("waiting-for-port", redact(told.find(isOfHolder) ?? "", { peerPort }));
});

Deno.test("portWarning() names ports that the system may give to others, unless they are reserved", () => {
  const outgoing = { given: [32_768, 60_999], reserved: rangesOf("40001,50000-50010\n") } as const;
  assertEquals(portWarning({ peerPort: 8_001, clientPort: 9_001 }, outgoing), undefined);
  assertEquals(portWarning({ peerPort: 40_001, clientPort: 50_010 }, outgoing), undefined);
  golden("ephemeral-port", portWarning({ peerPort: 40_002, clientPort: 9_001 }, outgoing) ?? "");
  assertEquals(rangesOf("\n"), []);
});

testOnLoopback("freePorts() gives different ports that can be listened on, below the outgoing ones", () => {
  const ports = freePorts(HOST, 6);
  assertEquals(new Set(ports).size, 6);
  for (const port of ports) {
    assertEquals(port >= 10_000 && port <= 30_000, true, `${port}`);
    listenOn(HOST, port, "peer").close();
  }
  return Promise.resolve();
});

Deno.test("LuidSource.next() counts each kind by itself from 1", () => {
  const luids = new LuidSource();
  assertEquals(
    [luids.next("turn"), luids.next("turn"), luids.next("client-request"), luids.next("turn")],
    ["turn-1", "turn-2", "client-request-1", "turn-3"],
  );
});

testOnLoopback("openPorts() leaves nothing open if no port can be made of its listeners", async () => {
  const { address, lookup } = named(HOST);
  const makePort = () => {
    throw new ListenError("this Deno cannot accept connections with TLS");
  };
  await assertRejects(() => openPorts(address, () => {}, lookup, makePort), ListenError, "TLS");
  listenOn(HOST, address.peerPort, "peer").close();
});
