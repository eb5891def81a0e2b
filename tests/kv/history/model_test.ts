/** Compares a database with history against a model that keeps a full copy of every revision. */
import { assertEquals } from "@std/assert";
import fc from "../../../tools/fast_check.ts";
import { type HistoryEntry, nextKey } from "../../../packraft/mod.ts";
import type { history } from "../../../src/client/mod.ts";
import { bytes } from "../commands.ts";
import { ALL, Harness, outcome } from "./harness.ts";

const KEYS = ["a", "a\0", "a\0\0", "a\x01", "b", "c"].map(bytes);
const LEASE = -5n;
/** By index in `KEYS`. */
type State = (HistoryEntry | undefined)[];

const key = fc.nat(KEYS.length - 1);
const step = fc.record({
  action: fc.constantFrom("txn", "txn", "txn", "txn", "native", "revoke", "compact", "pass", "snapshot"),
  key,
  back: fc.nat(6),
  writes: fc.uniqueArray(fc.record({ key, kind: fc.constantFrom("put", "lease", "delete") }), {
    selector: (write) => write.key,
    maxLength: 4,
  }),
});

class Model {
  readonly revisions: State[] = [[], []];
  readonly events: { kind: string; revision: number; key: number; entry: HistoryEntry }[] = [];
  compacted = 0;
  state: State = [];

  get revision(): number {
    return this.revisions.length - 1;
  }

  write(key: number, kind: string, version: number, lease = 0n): void {
    const [old, revision] = [this.state[key], this.revision + 1];
    if (old !== undefined) this.events.push({ kind: "previous", revision, key, entry: old });
    else if (kind !== "set") return;
    const common = { key: KEYS[key]!, encoding: "bytes", version, modRevision: revision, lease } as const;
    const entry = kind === "set"
      ? {
        ...common,
        value: bytes(`${version}`),
        createRevision: old?.createRevision ?? revision,
        writeCount: (old?.writeCount ?? 0) + 1,
      }
      : { ...common, value: bytes(""), createRevision: 0, writeCount: 0 };
    this.state[key] = kind === "set" ? entry : undefined;
    this.events.push({ kind, revision, key, entry });
  }

  commit(): void {
    if (this.events.at(-1)?.revision === this.revision + 1) this.revisions.push([...this.state]);
  }

  records(afterRevision: number, only?: number): unknown[] {
    return this.events.filter(({ revision, key }) => revision > afterRevision && key === (only ?? key))
      .map(({ kind, revision, entry }, at, all) => ({
        kind,
        revision,
        entries: [entry],
        more: all[at + 1]?.revision === revision,
      }));
  }
}

const live = (state: State = []) => state.filter((entry) => entry !== undefined);

Deno.test("transactions, past reads, key histories and watches match the model across compactions and snapshots", async () => {
  await fc.assert(
    fc.asyncProperty(fc.array(step, { minLength: 10, maxLength: 40 }), async (steps) => {
      const [store, model] = [new Harness(), new Model()];
      const { etcd } = store;
      const watchers = [store.watch(0), store.watch(0)];
      await etcd.grantLease(LEASE, 10_000);
      for (const { action, key, back, writes } of steps) {
        const [before, version, name] = [model.revision, store.index + 1, KEYS[key]!];
        const past = Math.max(1, before - back);
        if (action === "txn") {
          const success = writes.flatMap(({ key, kind }): history.RequestOp[] => [
            kind === "delete" ? { deleteRange: { key: KEYS[key]! } } : {
              put: { key: KEYS[key]!, value: bytes(`${version}`), lease: kind === "lease" ? LEASE : 0n },
            },
            { range: ALL },
          ]);
          const compare = [{ key: name, target: "writeCount", operator: "less", operand: 2n }] as const;
          const { responses: [nested] } = await etcd.txn({ success: [{ txn: { compare, success } }] });
          const expected = ((model.state[key]?.writeCount ?? 0) < 2 ? writes : []).map(({ key, kind }) => {
            model.write(key, kind === "delete" ? "deleted" : "set", version, kind === "lease" ? LEASE : 0n);
            return live(model.state);
          });
          assertEquals(nested?.txn?.responses.flatMap(({ range }) => range ? [range.kvs] : []), expected);
        } else if (action === "native") {
          await store.client.database("etcd").put(name, `${version}`);
          model.write(key, "set", version);
        } else if (action === "revoke") {
          await etcd.revokeLease(LEASE);
          await etcd.grantLease(LEASE, 10_000);
          for (const at of KEYS.keys()) {
            if (model.state[at]?.lease === LEASE) model.write(at, "expired", version);
          }
        } else if (action === "compact") {
          assertEquals(await outcome(etcd.compact(past)), past > model.compacted ? "ok" : "compacted");
          model.compacted = Math.max(model.compacted, past);
        } else if (action === "pass") store.pass(3_000 * back);
        else store.installSnapshot();
        model.commit();

        for (const take of watchers) assertEquals<unknown>(take(), model.records(before));
        const changes = model.events.filter((event) =>
          event.key === key && event.kind !== "previous" && event.revision > model.compacted
        );
        assertEquals(
          (await etcd.keyHistory({ key: name })).kvs,
          live([model.revisions[model.compacted]?.[key], ...changes.map(({ entry }) => entry)]).reverse(),
        );
        const read = etcd.range({
          ...ALL,
          revision: past,
          limit: 2,
          sortOrder: key % 2 ? "descend" : "ascend",
        });
        if (past < model.compacted) {
          assertEquals(await outcome(read), "compacted");
          assertEquals(store.watch(past - 1)().map(({ kind, revision }) => [kind, revision]), [[
            "compacted",
            model.compacted,
          ]]);
          continue;
        }
        const kvs = key % 2 ? live(model.revisions[past]).reverse() : live(model.revisions[past]);
        assertEquals(await read, {
          revision: model.revision,
          kvs: kvs.slice(0, 2),
          more: kvs.length > 2,
          count: kvs.length,
        });
        assertEquals<unknown>(
          store.watch(past, { from: name, before: nextKey(name) })(),
          model.records(past, key),
        );
      }
    }),
    { numRuns: 40 },
  );
});
