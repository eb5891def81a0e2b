import { assertEquals } from "@std/assert";
import { DEFAULT_LIMITS } from "../../../src/config/mod.ts";
import { MAX_SESSION_BYTES } from "../../../src/state_machine/mod.ts";
import { memorySharesOf } from "../../../src/node/net/memory_pools.ts";

const MIB = 1024 * 1024;

/** What all shares and the results of sessions add up to, in MiB. */
function totalOf(limitBytes: number | undefined, machineBytes: number): number {
  const shares: number[] = Object.values(memorySharesOf(limitBytes, machineBytes));
  return shares.reduce((sum, bytes) => sum + bytes, MAX_SESSION_BYTES) / MIB;
}

Deno.test("what strangers can make a node hold is an eighth of the machine's memory, within bounds", () => {
  assertEquals([512, 1_632, 64_000].map((mib) => totalOf(undefined, mib * MIB)), [176, 204, 288]);
  assertEquals(totalOf(undefined, 0), 288);
});

Deno.test("what strangers can make a node hold is what the configuration says, whatever the machine has", () => {
  assertEquals(totalOf(400 * MIB, 512 * MIB), 400);
});

Deno.test("on the smallest machine each share holds four of the longest frames", () => {
  assertEquals(
    new Set(Object.values(memorySharesOf(undefined, MIB))),
    new Set([4 * DEFAULT_LIMITS.frameBytes]),
  );
});
