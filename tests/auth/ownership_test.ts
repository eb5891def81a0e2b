/** Leases and sessions belong to the identity in the log entry, also within a batch and after a snapshot. */
import { assert, assertEquals } from "@std/assert";
import {
  BatchWriter,
  ByteArena,
  ByteWriter,
  MAX_COMMAND_BYTES,
  MAX_ENTRY_DATA_BYTES,
  MAX_IDENTITY_NAME_BYTES,
} from "../../packraft/mod.ts";
import { Store } from "../../src/kv/mod.ts";
import { type Principal, Sessions, type WriteResult, writeSession } from "../../src/state_machine/mod.ts";
import { readSessions, sessionPages } from "../../src/state_machine/snapshot_pages.ts";
import fc from "../support/fast_check.ts";
import { bytes, clientId } from "../support/kv/commands.ts";
import { atomic, decodeResult, encodeStoreCommand, mutation } from "../support/kv/store_commands.ts";

const SHOP = { name: "shop", isAdmin: false };
const GUEST = { name: "güest", isAdmin: false };
const PRINCIPAL = fc.constantFrom<Principal | undefined>(SHOP, GUEST, { ...GUEST, isAdmin: true }, undefined);

const LEASE_STEP = fc.record({
  principal: PRINCIPAL,
  action: fc.constantFrom(
    "grantLease",
    "renewLease",
    "revokeLease",
    "set",
    "sum",
    "min",
    "max",
    "setVersionstamped",
  ),
  target: fc.nat(),
});
type LeaseStep = typeof LEASE_STEP extends fc.Arbitrary<infer Step> ? Step : never;

class LeaseModel {
  readonly owners = new Map<number, string | undefined>();
  /** The lease of each key that a step tried to write; 0 if the write was rejected. */
  readonly keys = new Map<string, number>();

  /** Returns the step's command and the expected `rejection` of its result. */
  step({ principal, action, target }: LeaseStep, index: number): [Uint8Array, string] {
    const lease = [...this.owners.keys()][target % this.owners.size];
    if (action === "grantLease" || lease === undefined) {
      this.owners.set(index, principal?.name);
      return [encodeStoreCommand("grantLease", { ttlMs: 1_000 }), "none"];
    }
    const isOwner = this.owners.get(lease) === principal?.name;
    if (action === "renewLease" || action === "revokeLease") {
      const isAllowed = isOwner || principal?.isAdmin !== false;
      if (isAllowed && action === "revokeLease") this.owners.delete(lease);
      return [encodeStoreCommand(action, { lease }), isAllowed ? "none" : "notLeaseOwner"];
    }
    if (action !== "setVersionstamped") this.keys.set(`k${index}`, isOwner ? lease : 0);
    const leased = mutation(action, `k${index}`, new Uint8Array(8), { lease, encoding: "u64" });
    const mutations = [mutation("set", "a"), mutation("set", "b")].toSpliced(index % 3, 0, leased);
    return [atomic(mutations), isOwner ? "none" : "notLeaseOwner"];
  }
}

Deno.test("only the owner attaches keys to a lease, and only the owner or an admin renews or revokes it", async () => {
  const batches = fc.array(fc.tuple(fc.array(LEASE_STEP, { minLength: 1 }), fc.boolean()));
  await fc.assert(fc.property(batches, (batches) => {
    const store = new Store();
    const model = new LeaseModel();
    for (const [steps, restores] of batches) {
      const batch = new BatchWriter();
      const index = store.lastApplied + 1;
      const expected = steps.map((step, at) => {
        const [command, outcome] = model.step(step, index + at);
        const writer = batch.begin();
        writeSession(
          writer,
          { clientId: clientId(1), sequence: index + at, acknowledgedUpTo: 0 },
          step.principal,
        );
        writer.raw(command);
        batch.end();
        return outcome;
      });
      const actual: unknown[] = [];
      store.apply({ index, term: 1, kind: "command", ...batch.take(new ByteArena()) }, (_, result) => {
        actual.push(result?.kind === "done" && decodeResult(result.result).rejection);
      });
      assertEquals(actual, expected);
      if (restores) store.restore([...store.snapshotPages()]);
      for (const [key, lease] of model.keys) {
        assertEquals(store.get(bytes(key)) !== undefined, model.owners.has(lease), key);
      }
    }
  }));
});

const WRITE = fc.record({
  principal: PRINCIPAL,
  client: fc.nat(9),
  sequence: fc.integer({ min: 1, max: 3 }),
  resultBytes: fc.nat(300),
});
type Write = typeof WRITE extends fc.Arbitrary<infer Fields> ? Fields : never;

/** Every write has the same digest, as if its checksum had been forged. */
function apply(
  sessions: Sessions,
  { principal, client, sequence, resultBytes }: Write,
  index: number,
): WriteResult {
  const write = { principal, clientId: clientId(client), sequence, acknowledgedUpTo: 0, digest: 1 };
  return sessions.once(
    write,
    () => ({ kind: "done", index, digest: 1, result: new Uint8Array(resultBytes) }),
  );
}

Deno.test("a write is deduplicated only against writes of the same identity", async () => {
  await fc.assert(fc.property(fc.array(WRITE, { maxLength: 60 }), (writes) => {
    const sessions = new Sessions();
    const ids = writes.map(({ principal, client, sequence }) => `${principal?.name}/${client}/${sequence}`);
    const results = writes.map((write, index) => apply(sessions, write, index));
    assertEquals(
      results.map((result) => result.kind === "done" && result.index),
      ids.map((id) => ids.indexOf(id)),
    );
  }));
});

for (const limits of [{ maxClients: 6 }, { maxBytes: 6 * 428 }]) {
  const [limit] = Object.keys(limits);

  Deno.test(`at ${limit}, a write leaves other identities' sessions unchanged, and the total stays bounded`, async () => {
    await fc.assert(
      fc.property(fc.array(WRITE, { minLength: 20, maxLength: 60 }), (writes) => {
        const sessions = new Sessions(limits);
        const restored = new Sessions(limits);
        for (const [index, write] of writes.entries()) {
          const snapshot = (source: Sessions, except?: string) =>
            [...sessionPages([...source.snapshot()].filter(([, { owner }]) => owner !== except))].map((
              page,
            ) => page.toHex());
          const owner = write.principal?.name ?? "";
          const before = snapshot(sessions, owner);
          restored.clear();
          for (const page of sessionPages(sessions.snapshot())) readSessions(page, restored);
          apply(sessions, write, index);
          apply(restored, write, index);
          assertEquals(snapshot(sessions, owner), before);
          assertEquals(snapshot(restored), snapshot(sessions));
          const totalBytes = [...sessions.snapshot()].reduce((sum, [, { bytes }]) => sum + bytes, 0);
          assert(sessions.clientCount <= 2 * (limits.maxClients ?? Infinity));
          assert(totalBytes <= 2 * (limits.maxBytes ?? Infinity));
        }
      }),
      { numRuns: 30 },
    );
  });

  Deno.test(`an identity gets an equal share after another has reached ${limit}, and the other does not shrink`, () => {
    const sessions = new Sessions(limits);
    let client = 0;
    for (const principal of [GUEST, SHOP, GUEST]) {
      for (let i = 0; i < 20; i++) {
        apply(sessions, { principal, client: ++client, sequence: 1, resultBytes: 300 }, client);
      }
    }
    const count = ({ name }: Principal) =>
      [...sessions.snapshot()].filter(([, { owner }]) => owner === name).length;
    assertEquals([count(GUEST), count(SHOP)], [6, 3]);
  });
}

Deno.test("the longest command fits into an entry together with the longest identity", () => {
  const writer = new ByteWriter();
  const session = { clientId: clientId(1), sequence: 2 ** 53 - 1, acknowledgedUpTo: 2 ** 53 - 2 };
  writeSession(writer, session, { name: "n".repeat(MAX_IDENTITY_NAME_BYTES), isAdmin: true });
  assert(writer.length + MAX_COMMAND_BYTES <= MAX_ENTRY_DATA_BYTES);
});
