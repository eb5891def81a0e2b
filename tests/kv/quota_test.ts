import { assert, assertEquals } from "@std/assert";
import { encodeMemberQuotas, encodeMembership, type Member, NO_CONFIGURATION } from "../../packraft/mod.ts";
import { KeyValueMachine } from "../../src/kv/key_value_machine.ts";
import { checkQuotaResult } from "../../src/kv/mod.ts";
import { MemberQuotas } from "../../src/state_machine/member_quotas.ts";
import { ReplicatedState } from "../../src/state_machine/mod.ts";
import { atomic, encodeStoreCommand, mutation } from "../support/kv/store_commands.ts";

Deno.test("a store above its quota rejects growth, and accepts everything else", () => {
  const machine = new KeyValueMachine();
  let index = 0;
  const fits = (command: Uint8Array) =>
    checkQuotaResult(machine.apply(command, { index: ++index, timeMs: 0, elapsedMs: 0, digest: 0 })) ===
    undefined;
  const grant = encodeStoreCommand("grantLease", { ttlMs: 1_000 });
  assert(fits(grant));
  assert(fits(atomic([mutation("set", "a", "1", { ttlMs: 10 })], { database: "db" })));
  assert(fits(atomic([mutation("set", "b", "1")])));
  machine.quota = { effectiveBytes: 100 };

  const { digest, usedBytes } = machine;
  const deleteTwice = [mutation("delete", "b"), mutation("deleteRange", "a")];
  assert(!fits(grant));
  assert(!fits(atomic([mutation("set", "b", "12")])));
  assert(!fits(atomic([mutation("set", "b", "1", { ttlMs: 10 })])));
  assert(!fits(atomic([...deleteTwice, mutation("set", "c", "12")])));
  assertEquals([machine.digest, machine.usedBytes], [digest, usedBytes]);

  const copy = new KeyValueMachine();
  copy.restore(machine.snapshot(), index);
  assertEquals(copy.usedBytes, usedBytes);

  assert(fits(atomic([...deleteTwice, mutation("set", "c", "1")])));
  assert(fits(encodeStoreCommand("renewLease", { lease: 1 })));
  assert(fits(encodeStoreCommand("revokeLease", { lease: 1 })));
  assert(fits(atomic([mutation("delete", "c")])));
  machine.advanceTime({ index: ++index, timeMs: 0, elapsedMs: 10 });
  assertEquals(machine.usedBytes, 0);
});

function members(...roles: Member["role"][]): Member[] {
  return roles.map((role, at) => ({
    id: at + 1,
    role,
    host: "host",
    peerPort: 7001 + at,
    clientPort: 9001 + at,
    incarnation: 0,
    admission: 0,
  }));
}

Deno.test("a member's quota applies only while it is a voter", () => {
  const quotas = new MemberQuotas();
  quotas.update(members("voter", "learner"), [{ node: 1, quotaBytes: 9 }, { node: 2, quotaBytes: 5 }]);
  assertEquals(quotas.effectiveBytes, 9);
  quotas.update(members("voter", "voter"));
  assertEquals(quotas.effectiveBytes, 5);
  quotas.update(members("voter"));
  assertEquals([quotas.effectiveBytes, quotas.get(2)], [9, undefined]);
});

Deno.test("the first leader's quota precedes the first configuration, and survives a snapshot between them", () => {
  const founders = { ...NO_CONFIGURATION, members: members("voter", "voter") };
  const headers = encodeMemberQuotas([{ node: 2, quotaBytes: 900 }]);
  const state = new ReplicatedState(new KeyValueMachine());
  state.apply({ index: 1, term: 1, kind: "noop", headers, data: new Uint8Array() });
  const restored = new ReplicatedState(new KeyValueMachine());
  restored.restore(state.snapshotPages());
  for (const each of [state, restored]) {
    each.apply({ index: 2, term: 1, kind: "configuration", data: encodeMembership(founders) });
    assertEquals(each.quotas.effectiveBytes, 900);
  }
});
