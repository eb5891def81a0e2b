/** Scripts, transactions and secret files as people save them. */
import { assertEquals, assertLess, assertMatch } from "@std/assert";
import { connect } from "../../src/client/mod.ts";
import { readPrivateText } from "../../src/platform/mod.ts";
import { loadCredentials } from "../../src/cli/commands/client/credentials.ts";
import { run, runWith } from "../support/cli/capture.ts";
import { StoreCluster } from "../support/client/store_cluster.ts";
import { encodeEveryWay, toPowerShell } from "../support/formats/text_encodings.ts";
import { testOnLoopback } from "../support/loopback.ts";
import { testOnProcesses } from "../support/registration.ts";

function pipe(cluster: StoreCluster, command: string, input: string | Uint8Array) {
  const bytes = typeof input === "string" ? new TextEncoder().encode(input) : input;
  const io = { stream: () => ReadableStream.from([bytes]), input: () => bytes };
  return runWith(io, command, "--server", cluster.addresses[0]!, "--timeout", "20s");
}

testOnLoopback("scripts and transactions mean the same in every encoding", async () => {
  await using cluster = new StoreCluster();
  await using client = await connect(cluster.addresses);
  const lines = "# comment\nset a café \n\nset b \ufffd\n";
  const json = '{"writes":[\n{"set":"a","value":"café","expires_at":null},{"set":"b","value":"\ufffd"}]}';
  for (const [command, text] of [["client", lines], ["atomic", lines], ["atomic", json]] as const) {
    for (const [name, bytes] of encodeEveryWay(text)) {
      await client.deleteRange({ all: true });
      assertEquals((await pipe(cluster, command, bytes)).exitCode, 0, name);
      assertEquals((await client.getMany(["a", "b"])).map((entry) => entry?.text), ["café", "\ufffd"], name);
    }
    const { exitCode, err } = await pipe(cluster, command, Uint8Array.of(0x0a, 0xe9, 0x0a));
    assertEquals(exitCode, 2);
    assertMatch(err, /line 2 is not valid UTF-8/);
  }
});

testOnLoopback("a JSON file gives the same value and job in every encoding", async () => {
  await using cluster = new StoreCluster();
  await using client = await connect(cluster.addresses);
  const run = (bytes: Uint8Array, ...args: string[]) =>
    runWith({ input: () => bytes }, ...args, "--server", cluster.addresses[0]!, "--timeout", "20s");
  const json = '{\n"to":"é"}\n';
  for (const [name, bytes] of encodeEveryWay(json)) {
    await run(bytes, "put", name, "-", "--as", "json");
    const id = (await run(bytes, "queue", "enqueue", "mail", "-")).out.trim();
    const values = [(await client.get(name))?.json(), (await client.queue("mail").get(id))?.message];
    assertEquals(values, [{ to: "é" }, { to: "é" }], name);
  }
  assertEquals((await client.get('UTF-8, "\\r\\n"'))?.text, json.replaceAll("\n", "\r\n"));
  await run(toPowerShell("7\n"), "put", "count", "-", "--as", "u64");
  assertEquals((await client.get("count"))?.text, "7");
  assertMatch((await run(toPowerShell("a"), "put", "a", "-", "--as", "text")).err, /is UTF-16; convert it/);
});

testOnLoopback("a transaction refuses a time without a zone, and a check that it does not know", async () => {
  await using cluster = new StoreCluster();
  const writes = [{ set: "a", value: "x", expires_at: "2099-03-04T12:00:00" }];
  assertMatch((await pipe(cluster, "atomic", JSON.stringify({ writes }))).err, /write 1: expires_at must be/);
  const checks = [{ key: "a", version: null, value: "x" }];
  assertMatch(
    (await pipe(cluster, "atomic", JSON.stringify({ checks }))).err,
    /check 1: unknown field value/,
  );
});

testOnLoopback("set refuses a comment, but stores a value with a #", async () => {
  await using cluster = new StoreCluster();
  await using client = await connect(cluster.addresses);
  for (
    const value of [
      "8080 # the default",
      "8080 #default",
      "8080 #",
      "8080 #bad",
      "9090 #8080",
      "# nothing",
      "#the default",
    ]
  ) {
    assertEquals((await pipe(cluster, "client", `set a ${value}`)).exitCode, 2, value);
  }
  assertEquals(await client.get("a"), undefined);
  for (const value of ["#ff0000", "1px solid #ff0000", "#news", 'say "a # b"']) {
    await pipe(cluster, "client", `set a ${value}`);
    assertEquals((await client.get("a"))?.text, value);
  }
});

testOnLoopback("set does not take quadratic time on repeated words", async () => {
  await using cluster = new StoreCluster();
  const startUs = process.cpuUsage().user;
  // The comment is found after the value's position, and keeps the line from being sent.
  const { err } = await pipe(cluster, "client", `set a ${"0 ".repeat(100_000)}# comment --db shop`);
  assertLess(process.cpuUsage().user - startUs, 5_000_000);
  assertMatch(err, /# would be stored/);
});

testOnLoopback("no line after an unclosed quote runs", async () => {
  await using cluster = new StoreCluster();
  await using client = await connect(cluster.addresses);
  await client.put("kept", "");
  for (
    const start of [
      'put note "first',
      "set note 'first",
      'set note {"text":"first',
      'set note ["first',
      'set note text="first',
      'set note [1,"first',
    ]
  ) {
    assertEquals((await pipe(cluster, "client", `${start}\ndelete kept\nlast"`)).exitCode, 2);
    assertEquals([await client.count(), (await client.get("kept"))?.text], [1, ""], start);
  }
  assertEquals((await pipe(cluster, "client", 'set ["size"] 5" nail')).exitCode, 0);
});

testOnProcesses("token and PEM files may be UTF-16, but not huge", async () => {
  const path = await Deno.makeTempFile();
  try {
    await Deno.writeFile(path, toPowerShell("secret\n"));
    assertEquals((loadCredentials({ tokenFile: path }).token as () => string)(), "secret");
    assertEquals(readPrivateText(path), "secret\n");
    await Deno.writeTextFile(path, "x".repeat(2 ** 20 + 1));
    for (const option of ["--token-file", "--ca"]) {
      assertMatch((await run("get", "a", option, path)).err, /exceeds 1048576 B/);
    }
  } finally {
    await Deno.remove(path);
  }
});
