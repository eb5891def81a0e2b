import { assertEquals, assertThrows } from "@std/assert";
import { ConfigError, DEFAULT_LIMITS, parseClusterConfig } from "../../src/config/mod.ts";
import { goldenFile } from "../support/golden.ts";
import expected from "./testdata/parse.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const NODE_1 = `[[nodes]]
id = 1
host = "127.0.0.1"
peer_port = 8001
client_port = 9001
`;
const NODE_2 = `[[nodes]]
id = 2
host = "127.0.0.1"
peer_port = 8002
client_port = 9002
`;
const TWO_NODES = NODE_1 + NODE_2;

Deno.test("parseClusterConfig() reads every field", () => {
  const config = parseClusterConfig(
    `[cluster]
id = "shop"
heartbeat_ms = 50
election_timeout_ms = [300, 500]
linger_ms = 0
insecure = true
watch_buffer_bytes = 2000000
[access]
tokens = "/etc/tokens.toml"
[tls]
ca = "ca.pem"
cert = "{node}.pem"
key = "{node}.key"
optional = true
[limits]
memory_bytes = 200000000
client_connections = 100
token_percent = 50
[storage]
directory = "/var/lib/drafty"
segment_bytes = 65536
snapshot_after_bytes = 1000000
[[nodes]]
id = 7
host = "node7.example"
listen = "::"
peer_port = 1
client_port = 65535
http_port = 80
`,
    "shop.toml",
  );
  assertEquals(config, {
    source: "shop.toml",
    clusterId: "shop",
    expectedUid: undefined,
    bootstrap: "manual",
    heartbeatMs: 50,
    electionTimeoutMs: { min: 300, max: 500 },
    lingerMs: 0,
    consoleEnabled: false,
    logMessages: false,
    polite: false,
    readFrom: "leader",
    kvFailover: "auto",
    etcdVersion: "3.5.30",
    tls: { ca: "ca.pem", cert: "{node}.pem", key: "{node}.key", optional: true, commonNames: false },
    insecure: true,
    tokensFile: "/etc/tokens.toml",
    limits: {
      ...DEFAULT_LIMITS,
      memoryBytes: 200_000_000,
      clientConnections: 100,
      tokenPercent: 50,
    },
    watchBufferBytes: 2_000_000,
    storageDirectory: "/var/lib/drafty",
    segmentBytes: 65_536,
    snapshotAfterBytes: 1_000_000,
    nodes: [{ id: 7, host: "node7.example", listen: "::", peerPort: 1, clientPort: 65535, httpPort: 80 }],
  });
});

Deno.test("parseClusterConfig() has defaults for everything except the nodes", () => {
  const config = parseClusterConfig(NODE_1, "f");
  assertEquals(config.clusterId, "drafty");
  assertEquals(config.heartbeatMs, 90);
  assertEquals(config.electionTimeoutMs, { min: 225, max: 270 });
  assertEquals(config.lingerMs, 3_000);
  assertEquals(config.storageDirectory, "data");
  assertEquals([config.segmentBytes, config.snapshotAfterBytes], [64 * 2 ** 20, 64 * 2 ** 20]);
});

Deno.test("parseClusterConfig() derives the default election timeout from the heartbeat interval", () => {
  const config = parseClusterConfig(`[cluster]\nheartbeat_ms = 200\n${NODE_1}`, "f");
  assertEquals(config.electionTimeoutMs, { min: 500, max: 600 });
});

Deno.test("parseClusterConfig() lets explicit settings override a preset", () => {
  const classroom = (more: string) =>
    parseClusterConfig(`[cluster]\npreset = "classroom"\n${more}\n${NODE_1}`, "f");
  const {
    heartbeatMs,
    electionTimeoutMs,
    lingerMs,
    consoleEnabled,
    logMessages,
    polite,
  } = classroom("");
  assertEquals([heartbeatMs, electionTimeoutMs, lingerMs], [1_000, { min: 5_000, max: 10_000 }, 0]);
  assertEquals([consoleEnabled, logMessages, polite], [true, true, true]);
  const overridden = classroom("heartbeat_ms = 500\npolite = false\nconsole = false\nlog_messages = false");
  assertEquals([overridden.heartbeatMs, overridden.electionTimeoutMs], [500, { min: 5_000, max: 10_000 }]);
  assertEquals([overridden.consoleEnabled, overridden.logMessages, overridden.polite], [false, false, false]);
  assertEquals(classroom("heartbeat_ms = 4000").electionTimeoutMs, { min: 10_000, max: 12_000 });
});

Deno.test("parseClusterConfig() accepts IPv6 addresses, inline tables and CRLF line endings", () => {
  const config = parseClusterConfig(
    'nodes = [{ id = 1, host = "::1", peer_port = 1, client_port = 2 }]\r\n[cluster]\r\nid = "a"\r\n',
    "f",
  );
  assertEquals(config.nodes[0]?.host, "::1");
  assertEquals(config.clusterId, "a");
});

const BAD: readonly (readonly [name: string, text: string])[] = [
  ["port-too-large", NODE_1 + NODE_2.replace("8002", "70000")],
  ["port-zero", NODE_1.replace("9001", "0")],
  ["quoted-port", NODE_1.replace("9001", '"9001"')],
  ["missing-key", NODE_1 + NODE_2.replace("peer_port = 8002\n", "")],
  ["misspelled-key", `[cluster]\nhearbeat_ms = 30\n${NODE_1}`],
  ["misspelled-node-key", NODE_1.replace("client_port", "clientport")],
  ["ambiguous-node-key", NODE_1.replace("client_port", "port")],
  ["unknown-key", `[storage]\nzzz = 1\n${NODE_1}`],
  ["limit-too-small", `[limits]\nhttp_connections = 0\n${NODE_1}`],
  ["misspelled-table", `${NODE_1}[storrage]\n`],
  ["misspelled-table-array", NODE_1.replace("nodes", "node")],
  ["top-level-key", `id = "x"\n${NODE_1}`],
  ["nodes-as-table", NODE_1.replace("[[nodes]]", "[nodes]")],
  ["table-as-value", `cluster = 3\n${NODE_1}`],
  ["no-nodes", ""],
  ["too-many-nodes", [1, 2, 3, 4, 5, 6, 7, 8].map((n) => NODE_1.replace("id = 1", `id = ${n}`)).join("")],
  ["duplicate-id", NODE_1 + NODE_2.replace("id = 2", "id = 1")],
  ["id-zero", NODE_1.replace("id = 1", "id = 0")],
  ["duplicate-address", NODE_1 + NODE_2.replace("8002", "8001")],
  ["duplicate-address-alias", NODE_1 + NODE_2.replace("8002", "8001").replace("127.0.0.1", "localhost")],
  ["same-peer-and-client-port", NODE_1.replace("9001", "8001")],
  ["host-with-port", NODE_1.replace("127.0.0.1", "127.0.0.1:8001")],
  ["host-with-spaces", NODE_1.replace("127.0.0.1", "my host")],
  ["wildcard-host", NODE_1.replace("127.0.0.1", "0.0.0.0")],
  ["listen-with-port", NODE_1.replace("peer_port", 'listen = "0.0.0.0:8001"\npeer_port')],
  ["numeric-host", NODE_1.replace('"127.0.0.1"', "127")],
  [
    "election-timeout-too-short",
    `[cluster]\nheartbeat_ms = 100\nelection_timeout_ms = [180, 360]\n${NODE_1}`,
  ],
  ["linger-too-long", `[cluster]\nlinger_ms = 5000\n${NODE_1}`],
  ["reversed-election-timeout", `[cluster]\nelection_timeout_ms = [360, 180]\n${NODE_1}`],
  ["multiline-election-timeout", `[cluster]\nelection_timeout_ms = [\n  180, # first\n  nan,\n]\n${NODE_1}`],
  ["scalar-election-timeout", `[cluster]\nelection_timeout_ms = 200\n${NODE_1}`],
  ["negative-heartbeat", `[cluster]\nheartbeat_ms = -30\n${NODE_1}`],
  ["fractional-heartbeat", `[cluster]\nheartbeat_ms = 0.5\n${NODE_1}`],
  ["infinite-heartbeat", `[cluster]\nheartbeat_ms = inf\n${NODE_1}`],
  ["date-as-heartbeat", `[cluster]\nheartbeat_ms = 1979-05-27\n${NODE_1}`],
  ["numeric-cluster-id", `[cluster]\nid = 5\n${NODE_1}`],
  ["empty-cluster-id", `[cluster]\nid = ""\n${NODE_1}`],
  ["cluster-id-too-long", `[cluster]\nid = "${"é".repeat(33)}"\n${NODE_1}`],
  ["newline-in-cluster-id", `[cluster]\nid = "a\\nb"\n${NODE_1}`],
  ["duplicate-key", `[cluster]\nid = "a"\n\nid = "b"\n${NODE_1}`],
  ["duplicate-table", `[storage]\ndirectory = "a"\n${NODE_1}[storage]\n`],
  ["missing-value", `[cluster]\nid = \n${NODE_1}`],
  ["unterminated-string", `[cluster]\nid = "a\n${NODE_1}`],
  ["error-after-multiline-string", `[cluster]\nid = """\n[x]\nid = 3"""\nheartbeat_ms = 0\n${NODE_1}`],
  ["error-after-byte-order-mark", `\ufeff[cluster]\nheartbeat_ms = 0\n${NODE_1}`],
  ["malformed-date", `[cluster]\nheartbeat_ms = 2020-=2-28\n${NODE_1}`],
];

for (const [name, text] of BAD) {
  Deno.test(`parseClusterConfig() rejects an invalid file: ${name}`, () => {
    const error = assertThrows(() => parseClusterConfig(text, "f"), ConfigError);
    golden(name, error.message);
    assertEquals(error.code, "badConfiguration");
  });
}

Deno.test("parseClusterConfig() throws only single-line ConfigErrors for a corrupted file", () => {
  // Truncate at every offset, and replace every character with several that are significant in TOML.
  const text = `[cluster]\nid = "a" # x\nelection_timeout_ms = [180, 360]\n${TWO_NODES}`;
  const mutants = [...text].flatMap((_, at) => [
    text.slice(0, at),
    ...['"', "[", "]", "=", "\n", "#", "'", "0", ".", "\u0000"].map((c) =>
      text.slice(0, at) + c + text.slice(at + 1)
    ),
  ]);
  for (const mutant of mutants) {
    try {
      parseClusterConfig(mutant, "f");
    } catch (error) {
      if (!(error instanceof ConfigError) || error.message.includes("\n")) {
        throw new Error(`for ${JSON.stringify(mutant)}`, { cause: error });
      }
    }
  }
});

Deno.test("a secret given instead of its path is rejected without being echoed", () => {
  const token = `drafty_${"aB3".repeat(14)}x`;
  const key = `MIGHAgEAMBMGByqGSM49${"aB3".repeat(50)}`;
  for (
    const table of [
      `[access]\ntokens = "${token}"`,
      `[access]\ntokens = ["a", "${token}"]`,
      `[access]\ntokens = { shop = "${token}" }`,
      `[tls]\nca = "ca.pem"\ncert = "1.pem"\nkey = "${key}"`,
    ]
  ) {
    const { message } = assertThrows(() => parseClusterConfig(`${table}\n${NODE_1}`, "f"), ConfigError);
    assertEquals(message.includes("aB3"), false, message);
  }
  const name = `drafty_${"0123456789".repeat(4)}abc`;
  parseClusterConfig(`[cluster]\nid = "${name}"\n[storage]\ndirectory = "/volumes/${name}"\n${NODE_1}`, "f");
});

Deno.test("invalid IPv4 addresses, ~ paths and deeply nested keys are rejected", () => {
  const assertRejected = (text: string, name: string) =>
    golden(name, assertThrows(() => parseClusterConfig(text, "f"), ConfigError).message);
  for (const host of ["192.168.1.300", "1.2.3.4.5"]) {
    assertRejected(NODE_1.replace("127.0.0.1", host), `host-${host}`);
  }
  parseClusterConfig(NODE_1.replace("127.0.0.1", "10.255.249.199"), "f");
  assertRejected(`[storage]\ndirectory = "~/data"\n${NODE_1}`, "tilde-directory");
  assertRejected(`[cluster]\nid${".a".repeat(50_000)} = 1\n${NODE_1}`, "deeply-nested-key");
});

Deno.test("a host may not be an incomplete IP address or include ports", () => {
  const parse = (host: string) => parseClusterConfig(NODE_1.replace("127.0.0.1", host), "f");
  for (const host of ["192.168.1", "10..0.1", "8001", "1:2:3:4", "1::2::3"]) {
    golden(`host-${host}`, assertThrows(() => parse(host), ConfigError).message);
  }
  for (const host of ["10.0.0.1:8001:9001", "db:8001:9001", "node1:8001:9001"]) {
    golden(`host-${host}`, assertThrows(() => parse(host), ConfigError).message);
  }
  for (const host of ["1::2", "1:2:3:4:5:6:7:8", "::ffff:10.0.0.1", "1a", "10.example"]) parse(host);
});

Deno.test('the unknown key "secure" does not get the suggestion "insecure"', () => {
  const parse = () => parseClusterConfig(`[cluster]\nsecure = true\n${NODE_1}`, "f");
  golden("no-suggestion-for-secure", assertThrows(parse, ConfigError).message);
});

Deno.test("a connection limit is suggested only for a misspelling of it", () => {
  const parse = (key: string) => () => parseClusterConfig(`[limits]\n${key} = 256\n${NODE_1}`, "f");
  assertThrows(parse("peer_connections"), ConfigError, "expected one of");
  assertThrows(parse("https_connections"), ConfigError, "did you mean http_connections?");
});

Deno.test("bootstrap is automatic by default only if every host is a loopback address", () => {
  const parse = (host: string, setting = "") =>
    parseClusterConfig(`[cluster]\n${setting}\n${NODE_1}${NODE_2.replace("127.0.0.1", host)}`, "f").bootstrap;
  for (const host of ["127.0.0.2", "localhost", "::1"]) assertEquals(parse(host), "auto", host);
  for (const host of ["10.0.0.2", "host2", "127.example.com"]) assertEquals(parse(host), "manual", host);
  assertEquals(
    [parse("host2", 'bootstrap = "auto"'), parse("::1", 'bootstrap = "manual"')],
    ["auto", "manual"],
  );
});
