import { assert, assertEquals, assertMatch } from "@std/assert";
import {
  type ClientRequest,
  type ClientResponse,
  type KeyValue,
  MAX_VALUE_BYTES,
  NO_METADATA,
  READ_RESULT,
} from "../../../../packraft/mod.ts";
import { formatServerAddress } from "../../../../src/client/mod.ts";
import {
  errorResponse,
  FakeServer,
  type Handler,
  refusingAddress,
} from "../../../support/client/fake_server.ts";
import { main } from "../../../../src/cli/main.ts";
import {
  type Captured,
  failureText,
  permitted,
  run,
  runWith,
  SILENT_IO,
  successText,
} from "../../../support/cli/capture.ts";
import { goldenFile } from "../../../support/golden.ts";
import expected from "./testdata/client_command.golden" with { type: "text" };
import { IdleAdvancingTime, TickingTime } from "../../../support/client/fake_time.ts";
import { encodeRecord } from "../../../../src/kv/results.ts";

const golden = goldenFile(import.meta, expected);

const { isAllowed, named } = await permitted("net", "read", "write");
const encoder = new TextEncoder();

function bytes(text: string): Uint8Array {
  return encoder.encode(text);
}

const BINARY = new Uint8Array([0xff, 0x00, 0x41]);
const ENTRIES: readonly KeyValue[] = [
  { key: bytes("10"), value: bytes("ten") },
  { key: bytes("9"), value: bytes("two\nlines \\ é") },
  { key: BINARY, value: BINARY },
];

/** The age fields of a linearizable read. */
const CURRENT = { appliedIndex: 12, isAgeKnown: true, ageMs: 0 };

/** A fake leader that stores three keys. */
function leader(request: ClientRequest): ClientResponse {
  switch (request.type) {
    case "PutRequest":
      return { type: "PutResponse", index: 12 };
    case "DeleteRequest":
      return { type: "DeleteResponse", index: 13, found: request.key.length === 1 };
    case "GetRequest": {
      const entry = ENTRIES.find(({ key }) => key.toHex() === request.key.toHex());
      const isBinary = request.key.toHex() === bytes("binary").toHex();
      const value = isBinary ? BINARY : entry?.value;
      return {
        type: "GetResponse",
        ...NO_METADATA,
        found: value !== undefined,
        value: value ?? new Uint8Array(),
        ...CURRENT,
      };
    }
    case "QueryRequest":
      return toPage(ENTRIES);
    case "PingRequest":
      return { type: "PingResponse", node: 2, role: "leader", leader: 2 };
    case "SnapshotRequest":
      return { type: "SnapshotResponse", node: 2, index: 12, totalBytes: 2_100_000 };
    default:
      return errorResponse("badRequest");
  }
}

function toPage(entries: readonly KeyValue[]): ClientResponse {
  const page = { range: 0, entries: entries.map((entry) => ({ ...NO_METADATA, ...entry })), count: 3 };
  const results = [encodeRecord(READ_RESULT, { ...page, isEnd: true, hasMore: false })];
  return { type: "QueryResponse", more: false, results, ...CURRENT };
}

function netTest(
  name: string,
  body: (server: FakeServer) => Promise<void>,
  handler: Handler = leader,
): void {
  Deno.test({
    name: named(name),
    ignore: !isAllowed,
    async fn() {
      const server = new FakeServer(handler);
      try {
        await body(server);
      } finally {
        await server.stop();
      }
    },
  });
}

function client(server: FakeServer, ...args: string[]): Promise<Captured> {
  return run("client", "--server", formatServerAddress(server.address), "--timeout", "2s", ...args);
}

const NO_FIELDS =
  '"create_revision":null,"mod_revision":null,"write_count":null,"ttl_ms":null,"expires_at":null,"lease":null,"read_at":null';
const FOUND = `"version":"00000000000000000000",${NO_FIELDS}`;

/** Output that scripts depend on. */
const COMMANDS: readonly (readonly [args: string[], exitCode: number, out: string])[] = [
  [["put", "k", "v"], 0, "OK\n"],
  [["--json", "put", "k", "v"], 0, '{"ok":true,"index":12,"version":"000000000000000c0000"}\n'],
  [["set", "k", "v", "w"], 0, "OK\n"],
  [["get", "10"], 0, "ten\n"],
  [["get", "9"], 0, "two\nlines \\ é\n"],
  [["get", "10", "--json"], 0, `{"db":null,"key":"10",${FOUND},"value":"ten"}\n`],
  [["get", "binary", "--json"], 0, `{"db":null,"key":"binary",${FOUND},"value":{"hex":"ff0041"}}\n`],
  [["get", "none", "--json"], 1, "null\n"],
  [["delete", "k", "--json"], 0, '{"ok":true,"index":13,"version":"000000000000000d0000","found":true}\n'],
  [["data"], 0, "10 = ten\n9 = two\\nlines \\\\ é\n\\xff\\x00A = \\xff\\x00A\n"],
  [["show"], 0, "10 = ten\n9 = two\\nlines \\\\ é\n\\xff\\x00A = \\xff\\x00A\n"],
  [["ls"], 0, "10 = ten\n9 = two\\nlines \\\\ é\n\\xff\\x00A = \\xff\\x00A\n"],
  [["DATA"], 0, "10 = ten\n9 = two\\nlines \\\\ é\n\\xff\\x00A = \\xff\\x00A\n"],
  [["get", "10", "--raw"], 0, "ten"],
  [["Get", "10", "--RAW"], 0, "ten"],
  [["get", "10", "--out", "-"], 0, "ten"],
  [
    ["get", "--escaped", "\\xff\\x00A", "--json"],
    0,
    `{"db":null,"key":{"hex":"ff0041"},${FOUND},"value":{"hex":"ff0041"}}\n`,
  ],
  [["ping", "--json"], 0, '{"node":2,"role":"leader","leader":2}\n'],
];

for (const [args, exitCode, out] of COMMANDS) {
  netTest(`drafty client ${args.join(" ")}: exit ${exitCode}`, async (server) => {
    assertEquals(await client(server, ...args), { exitCode, out, err: "" });
  });
}

const MESSAGES = {
  "get none": 1,
  "get \\xff\\x00A": 1,
  "get --escaped a\\b": 2,
  "get -- --json": 1,
  "delete k": 0,
  "del k": 0,
  "delete none": 1,
  "ping": 0,
  "put  v": 2, // an empty key
};

for (const [command, exitCode] of Object.entries(MESSAGES)) {
  netTest(`drafty client ${command}: exit ${exitCode}`, async (server) => {
    const result = await client(server, ...command.split(" "));
    golden(command, exitCode === 0 ? successText(result) : failureText(result, exitCode));
  });
}

/** Arguments, and the key and value that they must write. */
const WRITTEN: readonly (readonly [args: string[], key: string, value: string])[] = [
  [["put", "k", "two words"], "k", "two words"],
  [["put", "k", ""], "k", ""],
  [["put", "007", "-5"], "007", "-5"],
  [["put", "--json", "true", "false"], "true", "false"],
  [["put", "--", "--k", "--v"], "--k", "--v"],
  [["set", "k", "slow", "is", "smooth"], "k", "slow is smooth"],
  [["set", "k", "v", "1"], "k", "v 1"],
  [["put", "é", "日本"], "é", "日本"],
];

for (const [args, key, value] of WRITTEN) {
  netTest(`drafty client ${args.join(" ")} writes "${key}" = "${value}"`, async (server) => {
    assertEquals((await client(server, ...args)).exitCode, 0);
    const [request] = server.requests;
    assert(request?.type === "PutRequest");
    const decoder = new TextDecoder();
    assertEquals([decoder.decode(request.key), decoder.decode(request.value)], [key, value]);
  });
}

netTest("client put reads raw bytes from stdin or a file", async (server) => {
  const asked: unknown[] = [];
  const input = (path: string, upToBytes: number) => {
    asked.push([path, upToBytes]);
    return BINARY;
  };
  const options = ["--server", formatServerAddress(server.address)];
  assertEquals((await runWith({ input }, "client", ...options, "put", "k", "-")).out, "OK\n");
  assertEquals((await runWith({ input }, "client", ...options, "put", "k", "--from", "f")).out, "OK\n");
  assertEquals(asked, [["-", MAX_VALUE_BYTES + 1], ["f", MAX_VALUE_BYTES + 1]]);
  const values = server.requests.map((request) => request.type === "PutRequest" && request.value);
  assertEquals(values, [BINARY, BINARY]);

  const huge = () => new Uint8Array(MAX_VALUE_BYTES + 1);
  const { exitCode, err } = await runWith({ input: huge }, "client", ...options, "put", "k", "-");
  assertEquals(exitCode, 2);
  golden("value-too-large", err);
  assertEquals(server.requests.length, 2);
});

netTest(
  "client get --out saves the value, and creates no file for a missing key",
  async (server) => {
    const saved: unknown[] = [];
    const save = (path: string, value: Uint8Array) => void saved.push([path, value]);
    const get = (...args: string[]) =>
      runWith(
        { save },
        "client",
        "--server",
        formatServerAddress(server.address),
        "get",
        ...args,
        "--out",
        "f",
      );
    golden("saved-to-file", successText(await get("binary")));
    assertEquals(
      (await get("binary", "--json")).out,
      `{"db":null,"key":"binary",${FOUND},"file":"f","bytes":3}\n`,
    );
    assertEquals((await get("none")).exitCode, 1);
    assertEquals(saved, [["f", BINARY], ["f", BINARY]]);
  },
);

netTest(
  "client data prints in chunks, since the output may exceed the maximum string length",
  async (server) => {
    const value = new Uint8Array(100_000);
    const entries = ["a", "b", "c"].map((key) => ({ key: bytes(key), value }));
    server.handler = () => toPage(entries);
    for (const more of [[], ["--json"]]) {
      const chunks: string[] = [];
      const print = (chunk: string) => {
        chunks.push(chunk);
        return Promise.resolve();
      };
      const io = { ...SILENT_IO, print };
      assertEquals(
        await main(["client", "--server", formatServerAddress(server.address), "data", ...more], io),
        0,
      );
      assertEquals(chunks.filter((chunk) => chunk !== "").length >= 3, true, `${chunks.length} chunks`);
      if (more.length > 0) assertEquals(JSON.parse(chunks.join("")).length, 3);
    }
  },
);

netTest("client putrnd puts a pronounceable key and a number below 1000", async (server) => {
  const { exitCode, out } = await client(server, "putrnd");
  assertEquals(exitCode, 0);
  assertMatch(out, /^put [b-df-hj-np-tv-z][aeiou][b-df-hj-np-tv-z]=\d{1,3}\n$/);
  const [request] = server.requests;
  assert(request?.type === "PutRequest");
  const decoder = new TextDecoder();
  assertEquals(out, `put ${decoder.decode(request.key)}=${decoder.decode(request.value)}\n`);
});

netTest("client --guid sets the client id, with or without dashes", async (server) => {
  await client(server, "--guid", "00112233-4455-6677-8899-AABBCCDDEEFF", "put", "k", "v");
  await client(server, "--guid", "00112233445566778899aabbccddeeff", "delete", "k");
  const ids = server.requests.map((request) => "clientId" in request ? request.clientId.toHex() : "");
  assertEquals(ids, Array(2).fill("00112233445566778899aabbccddeeff"));
  for (const request of server.requests) assertEquals("sequence" in request ? request.sequence : 0, 1);
});

netTest("client reports redirects on stderr", async (server) => {
  const follower = new FakeServer(() => server.redirectTo(2));
  try {
    const { exitCode, out, err } = await client(follower, "put", "k", "v");
    assertEquals([exitCode, out], [0, "OK\n"]);
    golden("redirect", err);
  } finally {
    await follower.stop();
  }
});

netTest(
  "client distinguishes noLeader, unreachable and outcomeUnknown, all with exit code 8",
  async (server) => {
    const put = async (address: string) => {
      const options = ["--json", "--timeout", "1s", "--server", address];
      const result = await runWith({ platform: new TickingTime() }, "client", ...options, "put", "k", "v");
      return JSON.parse(failureText(result, 8)).code;
    };
    assertEquals(await put(formatServerAddress(server.address)), "noLeader");
    assertEquals(await put(formatServerAddress(refusingAddress())), "unreachable");
    server.handler = () => "silence";
    assertEquals(await put(formatServerAddress(server.address)), "outcomeUnknown");
  },
  () => errorResponse("noLeader"),
);

/** Writes a configuration in which node 1 is down and node 2 is `server`. */
async function withConfig(server: FakeServer, body: (path: string) => Promise<void>): Promise<void> {
  const path = Deno.makeTempFileSync({ suffix: ".toml" });
  const node = (id: number, port: number) =>
    `[[nodes]]\nid = ${id}\nhost = "127.0.0.1"\npeer_port = ${id}\nclient_port = ${port}\n`;
  Deno.writeTextFileSync(path, node(1, refusingAddress().port) + node(2, server.address.port));
  try {
    await body(path);
  } finally {
    Deno.removeSync(path);
  }
}

netTest(
  "a node id before a command, or after ping and putrnd, means --node",
  (server) =>
    withConfig(server, async (config) => {
      for (
        const args of [
          ["2", "ping"],
          ["ping", "2"],
          ["--node", "2", "ping"],
          ["2", "get", "k"],
          ["putrnd", "2"],
        ]
      ) {
        const before = server.connectionCount;
        await run("client", "--config", config, ...args);
        // A missing key is also looked up in the etcd database.
        assertEquals(server.connectionCount, before + (args.includes("get") ? 2 : 1), args.join(" "));
      }
      for (const args of [["1", "ping"], ["ping", "1"]]) {
        const { exitCode } = await run("client", "--config", config, "--timeout", "1s", ...args);
        assertEquals(exitCode, 8);
      }
      // A single argument is the key, even if it looks like a node id.
      const before = server.requests.length;
      await run("client", "--config", config, "get", "1");
      const request = server.requests[before];
      assert(request?.type === "GetRequest");
      assertEquals(request.key, bytes("1"));
      const absent = await run("client", "--config", config, "ping", "7");
      golden("unknown-node", failureText(absent, 3).replaceAll(config, "CONFIG"));
    }),
);

netTest(
  "without --node the client uses any reachable node",
  (server) =>
    withConfig(server, async (config) => {
      assertEquals((await run("client", "--config", config, "get", "10")).out, "ten\n");
    }),
);

netTest("a node id can refer to a member added after the configuration was written", async (server) => {
  const later = new FakeServer(leader);
  const { host, port } = server.address;
  const laterAddress = later.address;
  const member = { role: "voter", incarnation: 0, admission: 0 } as const;
  server.handler = (request) =>
    request.type !== "MembersRequest" ? errorResponse("noLeader") : {
      type: "MembersResponse",
      index: 2,
      leader: 1,
      hasAddresses: true,
      clusterId: "late",
      clusterUid: "",
      term: 1,
      members: [
        { ...member, id: 1, host, peerPort: 1, clientPort: port },
        { ...member, id: 4, host: laterAddress.host, peerPort: 2, clientPort: laterAddress.port },
      ],
    };
  const config = Deno.makeTempFileSync({ suffix: ".toml" });
  try {
    Deno.writeTextFileSync(
      config,
      `[cluster]\nid = "late"\n[[nodes]]\nid = 1\nhost = "${host}"\npeer_port = 1\nclient_port = ${port}\n`,
    );
    const asked = await run("client", "--config", config, "4", "get", "10");
    assertEquals([asked.exitCode, asked.out, asked.err], [0, "ten\n", ""]);
    const unknown = await run("client", "--config", config, "5", "get", "10");
    golden("unknown-member", failureText(unknown, 3).replaceAll(config, "CONFIG"));
  } finally {
    Deno.removeSync(config);
    await later.stop();
  }
});

netTest("member transfer retries transient failures a few times, and only with a target", async (server) => {
  const elected = (leader: number): ClientResponse => ({ type: "TransferResponse", leader });
  const late = errorResponse("failedPrecondition", { reason: "transferTimeout", outcome: "unknown" });
  const silent = errorResponse("failedPrecondition", { reason: "unreachableNode" });
  const cases: [args: string[], responses: ClientResponse[], exitCode: number, output: RegExp][] = [
    [["3"], [silent, late, elected(1), elected(3)], 0, /"leader":3/],
    [["3"], [late, silent, silent, silent], 1, /"outcome":"unknown"/],
    [["3", "--timeout", "1s"], [silent], 1, /failedPrecondition/],
    [["3"], [errorResponse("failedPrecondition", { reason: "learner" })], 1, /failedPrecondition/],
    [[], [late], 1, /"outcome":"unknown"/],
  ];
  const command = ["member", "transfer", "--json", "--server", formatServerAddress(server.address)];
  for (const [args, responses, expectedCode, output] of cases) {
    server.handler = () => responses.shift() ?? elected(3);
    const platform = new IdleAdvancingTime();
    const { exitCode, out, err } = await platform.during(runWith({ platform }, ...command, ...args));
    assertEquals([exitCode, responses], [expectedCode, []], err);
    assertMatch(out + err, output);
  }
});

netTest("member remove asks the other members if the only known node exits", async (removed) => {
  const other = new FakeServer(leader);
  const list = (index: number, ...servers: FakeServer[]): ClientResponse => ({
    type: "MembersResponse",
    ...{ index, term: 1, leader: 1, clusterId: "drafty", clusterUid: "ab".repeat(16), hasAddresses: true },
    members: servers.map(({ address: { host, port } }, at) => (
      {
        id: 2 - at,
        host,
        peerPort: 1,
        clientPort: port,
        role: "voter",
        incarnation: 0,
        admission: 0,
      } as const
    )).reverse(),
  });
  const hello = { type: "HelloResponse", node: 1, clusterId: "drafty", clusterUid: "ab".repeat(16) } as const;
  removed.handler = ({ type }) => {
    if (type !== "ChangeMembersRequest") return type === "HelloRequest" ? hello : list(2, other, removed);
    removed.handler = () => "close";
    return "close";
  };
  other.handler = ({ type }) => {
    if (type === "ChangeMembersRequest") {
      return errorResponse("failedPrecondition", { reason: "membersChanged" });
    }
    return type === "HelloRequest" ? hello : list(3, other);
  };
  try {
    const { exitCode, out, err } = await client(removed, "member", "remove", "1", "--json");
    assertEquals(exitCode, 0, err);
    assertEquals(JSON.parse(out).length, 1);
  } finally {
    await other.stop();
  }
});

netTest("member remove works with a token that may not be sent to the other members", async (server) => {
  const member = { id: 2, host: "node2.invalid", peerPort: 1, clientPort: 2, incarnation: 0, admission: 0 };
  const cluster = { clusterId: "drafty", clusterUid: "ab".repeat(16) };
  server.handler = ({ type }) =>
    type === "HelloRequest" ? { type: "HelloResponse", node: 1, ...cluster } : {
      type: "MembersResponse",
      ...{ index: 2, term: 1, leader: 2, hasAddresses: true, ...cluster },
      members: [{ ...member, role: "voter" }],
    };
  const tokenFile = Deno.makeTempFileSync();
  try {
    Deno.writeTextFileSync(tokenFile, "secret");
    successText(await client(server, "member", "remove", "1", "--token-file", tokenFile));
  } finally {
    Deno.removeSync(tokenFile);
  }
});
