/**
 * What the two clients send, byte by byte as it was recorded, and what they get for it.
 *
 * @module
 */
import { assertEquals, assertMatch } from "@std/assert";
import { Door } from "../test_server.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/messages.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const SET_A_HELLO_BY_DENO = "1216 0a03026100 120d 0a09ff10220568656c6c6f 1001 1801";
const SET_A_HELLO_BY_NPM = "121e 0a03026100 120d 0a09ff0f220568656c6c6f 1001 1801 2000 2a00 3200 3800";
const GET_A_BY_DENO = "0a0d 0a03026100 120402610000 1801";
const GET_A_BY_NPM = "0a0c 0a03026100 1201ff 1801 2000";
const DONE = "0801 120a";

async function sends(door: Door, call: string, hex: string): Promise<string> {
  const { status, hex: answer, text } = await door.send(`/kv/${call}`, hex);
  return status === 200 ? answer : `${status} ${text}`;
}

function stampOf(version: number): string {
  return `${version.toString(16).padStart(16, "0")}0000`;
}

Deno.test("a key that is not there", async () => {
  const door = new Door();
  assertEquals(await sends(door, "snapshot_read", GET_A_BY_DENO), "0a0020014001");
  assertEquals(await sends(door, "snapshot_read", GET_A_BY_NPM), "0a0020014001");
});

for (const [client, set] of [["Deno", SET_A_HELLO_BY_DENO], ["npm", SET_A_HELLO_BY_NPM]] as const) {
  Deno.test(`what ${client} sets, both clients get, marked so that Node can read it`, async () => {
    const door = new Door();
    assertEquals(await sends(door, "atomic_write", set), (DONE + stampOf(1)).replaceAll(" ", ""));
    const found = `0a200a1e0a030261001209ff0f220568656c6c6f1801220a${stampOf(1)}20014001`;
    assertEquals(await sends(door, "snapshot_read", GET_A_BY_DENO), found);
    assertEquals(await sends(door, "snapshot_read", GET_A_BY_NPM), found);
  });
}

Deno.test("delete, as each client writes it", async () => {
  const door = new Door();
  for (const hex of ["120d 0a05026e657700 12021003 1802", "1211 0a05026e657700 1802 2000 2a00 3200 3800"]) {
    await sends(door, "atomic_write", hex);
  }
  assertEquals(door.store.written.flatMap(({ mutations }) => mutations.map(({ kind }) => kind)), [
    "delete",
    "delete",
  ]);
});

Deno.test("checks: absent, at a version, and at a versionstamp that is none of ours", async () => {
  const door = new Door();
  const at = (stamp: string) => `0a13 0a05026e657700 120a${stamp}`;
  assertEquals(
    await sends(door, "atomic_write", "0a07 0a05026e657700"),
    (DONE + stampOf(1)).replaceAll(" ", ""),
  );
  // Which check it was is said too.
  assertEquals(await sends(door, "atomic_write", at(stampOf(7))), "0802220100");
  assertEquals(await sends(door, "atomic_write", at("0".repeat(20))), "0802220100");
  assertEquals(await sends(door, "atomic_write", at("f".repeat(20))), "0802220100");
  const versions = door.store.written.flatMap(({ checks }) => checks.map(({ version }) => version));
  assertEquals(versions, [0, 7, Number.MAX_SAFE_INTEGER, Number.MAX_SAFE_INTEGER]);
});

Deno.test("an empty atomic is one, and an empty read too", async () => {
  const door = new Door();
  assertEquals(await sends(door, "atomic_write", ""), (DONE + stampOf(1)).replaceAll(" ", ""));
  assertEquals(await sends(door, "atomic_write", ""), (DONE + stampOf(2)).replaceAll(" ", ""));
  assertEquals(await sends(door, "snapshot_read", ""), "20014001");
});

Deno.test("a range that ends before every key is empty, not everything", async () => {
  const door = new Door();
  await sends(door, "atomic_write", SET_A_HELLO_BY_DENO);
  assertEquals(await sends(door, "snapshot_read", "0a04 0a00 1801"), "0a0020014001");
});

Deno.test("an expiry is kept for sets alone; 0 and -1 are none", async () => {
  const door = new Door();
  const expiring = (type: string, expiry: string) => {
    const mutation = `0a03026100 120c 0a080500000000000000 1002 18${type} 20${expiry}`.replaceAll(" ", "");
    return `12${(mutation.length / 2).toString(16).padStart(2, "0")}${mutation}`;
  };
  const minusOne = "ffffffffffffffffff01";
  await sends(door, "atomic_write", expiring("01", "e807"));
  await sends(door, "atomic_write", expiring("03", "e807"));
  await sends(door, "atomic_write", expiring("01", "00"));
  await sends(door, "atomic_write", expiring("01", minusOne));
  const expiries = door.store.written.flatMap(({ mutations }) => mutations.map((each) => each.expiresAtMs));
  assertEquals(expiries, [1_000, 0, 0, 0]);
  const rejected = await sends(door, "atomic_write", expiring("01", "feffffffffffffffff01"));
  assertMatch(rejected, /^400 /);
  golden("negative-expiry", rejected);
});

Deno.test("databases are apart, by their address", async () => {
  const door = new Door();
  await door.send("/kv/atomic_write", SET_A_HELLO_BY_DENO);
  assertEquals((await door.send("/db/other/kv/snapshot_read", GET_A_BY_DENO)).hex, "0a0020014001");
  assertEquals((await door.send("/db/default/kv/snapshot_read", GET_A_BY_DENO)).hex.length > 30, true);
  assertEquals(door.store.reads.map(({ space }) => space), ["other", "default"]);
});
