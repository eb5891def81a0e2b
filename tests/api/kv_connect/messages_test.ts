/**
 * Replays request bytes recorded from the Deno and npm clients, and checks the responses.
 *
 * @module
 */
import { assertEquals, assertMatch } from "@std/assert";
import { TestGateway } from "../../support/api/test_gateway.ts";
import { goldenFile } from "../../support/golden.ts";
import expected from "./testdata/messages.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const SET_A_HELLO_BY_DENO = "1216 0a03026100 120d 0a09ff10220568656c6c6f 1001 1801";
const SET_A_HELLO_BY_NPM = "121e 0a03026100 120d 0a09ff0f220568656c6c6f 1001 1801 2000 2a00 3200 3800";
const GET_A_BY_DENO = "0a0d 0a03026100 120402610000 1801";
const GET_A_BY_NPM = "0a0c 0a03026100 1201ff 1801 2000";
const SUCCESS_PREFIX = "0801 120a";

async function callGateway(server: TestGateway, call: string, hex: string): Promise<string> {
  const { status, hex: response, text } = await server.send(`/kv/${call}`, hex);
  return status === 200 ? response : `${status} ${text}`;
}

function formatVersionstamp(version: number): string {
  return `${version.toString(16).padStart(16, "0")}0000`;
}

Deno.test("a get of a missing key returns an empty range", async () => {
  const server = new TestGateway();
  assertEquals(await callGateway(server, "snapshot_read", GET_A_BY_DENO), "0a0020014001");
  assertEquals(await callGateway(server, "snapshot_read", GET_A_BY_NPM), "0a0020014001");
});

for (const [client, set] of [["Deno", SET_A_HELLO_BY_DENO], ["npm", SET_A_HELLO_BY_NPM]] as const) {
  Deno.test(`both clients read a value set by ${client}, with a V8 format version that Node accepts`, async () => {
    const server = new TestGateway();
    assertEquals(
      await callGateway(server, "atomic_write", set),
      (SUCCESS_PREFIX + formatVersionstamp(1)).replaceAll(" ", ""),
    );
    const found = `0a200a1e0a030261001209ff0f220568656c6c6f1801220a${formatVersionstamp(1)}20014001`;
    assertEquals(await callGateway(server, "snapshot_read", GET_A_BY_DENO), found);
    assertEquals(await callGateway(server, "snapshot_read", GET_A_BY_NPM), found);
  });
}

Deno.test("both clients' encodings of delete are accepted", async () => {
  const server = new TestGateway();
  for (const hex of ["120d 0a05026e657700 12021003 1802", "1211 0a05026e657700 1802 2000 2a00 3200 3800"]) {
    await callGateway(server, "atomic_write", hex);
  }
  assertEquals(server.store.written.flatMap(({ mutations }) => mutations.map(({ kind }) => kind)), [
    "delete",
    "delete",
  ]);
});

Deno.test("checks handle an absent key, a version and a foreign versionstamp", async () => {
  const server = new TestGateway();
  const at = (stamp: string) => `0a13 0a05026e657700 120a${stamp}`;
  assertEquals(
    await callGateway(server, "atomic_write", "0a07 0a05026e657700"),
    (SUCCESS_PREFIX + formatVersionstamp(1)).replaceAll(" ", ""),
  );
  // The response includes the index of the failed check.
  assertEquals(await callGateway(server, "atomic_write", at(formatVersionstamp(7))), "0802220100");
  assertEquals(await callGateway(server, "atomic_write", at("0".repeat(20))), "0802220100");
  assertEquals(await callGateway(server, "atomic_write", at("f".repeat(20))), "0802220100");
  const versions = server.store.written.flatMap(({ checks }) => checks.map(({ version }) => version));
  assertEquals(versions, [0, 7, Number.MAX_SAFE_INTEGER, Number.MAX_SAFE_INTEGER]);
});

Deno.test("an empty atomic write and an empty read succeed", async () => {
  const server = new TestGateway();
  assertEquals(
    await callGateway(server, "atomic_write", ""),
    (SUCCESS_PREFIX + formatVersionstamp(1)).replaceAll(" ", ""),
  );
  assertEquals(
    await callGateway(server, "atomic_write", ""),
    (SUCCESS_PREFIX + formatVersionstamp(2)).replaceAll(" ", ""),
  );
  assertEquals(await callGateway(server, "snapshot_read", ""), "20014001");
});

Deno.test("a range with an empty end is empty, not unbounded", async () => {
  const server = new TestGateway();
  await callGateway(server, "atomic_write", SET_A_HELLO_BY_DENO);
  assertEquals(await callGateway(server, "snapshot_read", "0a04 0a00 1801"), "0a0020014001");
});

Deno.test("expiry applies only to sets, and 0 and -1 mean no expiry", async () => {
  const server = new TestGateway();
  const expiring = (type: string, expiry: string) => {
    const mutation = `0a03026100 120c 0a080500000000000000 1002 18${type} 20${expiry}`.replaceAll(" ", "");
    return `12${(mutation.length / 2).toString(16).padStart(2, "0")}${mutation}`;
  };
  const minusOne = "ffffffffffffffffff01";
  await callGateway(server, "atomic_write", expiring("01", "e807"));
  await callGateway(server, "atomic_write", expiring("03", "e807"));
  await callGateway(server, "atomic_write", expiring("01", "00"));
  await callGateway(server, "atomic_write", expiring("01", minusOne));
  const expiries = server.store.written.flatMap(({ mutations }) => mutations.map((each) => each.expiresAtMs));
  assertEquals(expiries, [1_000, 0, 0, 0]);
  const rejected = await callGateway(server, "atomic_write", expiring("01", "feffffffffffffffff01"));
  assertMatch(rejected, /^400 /);
  golden("negative-expiry", rejected);
});

Deno.test("the URL path selects the database", async () => {
  const server = new TestGateway();
  await server.send("/kv/atomic_write", SET_A_HELLO_BY_DENO);
  assertEquals((await server.send("/db/other/kv/snapshot_read", GET_A_BY_DENO)).hex, "0a0020014001");
  assertEquals((await server.send("/db/default/kv/snapshot_read", GET_A_BY_DENO)).hex.length > 30, true);
  assertEquals(server.store.reads.map(({ database }) => database), ["other", "default"]);
});
