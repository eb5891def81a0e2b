/**
 * `openKv` beside `Deno.openKv`: what the manual shows gives the same, and so does what is wrong.
 */
import { assertEquals, assertRejects } from "@std/assert";
import { type Kv, KvU64, openKv } from "../../../src/client/mod.ts";
import { denoKvTest } from "../../encodings/deno_kv.ts";
import { StoreCluster } from "../store_cluster.ts";
import { withPlainVersions } from "./comparison.ts";
import { MANUAL } from "./manual.ts";
import { MISTAKES, prepare } from "./mistakes.ts";

const isAllowed = (await Deno.permissions.query({ name: "net" })).state === "granted";
const problem = isAllowed ? undefined : "needs --allow-net";

/** What a call throws, or rejects with. */
async function mistakeOf(kv: Deno.Kv, make: (kv: Deno.Kv) => unknown): Promise<string> {
  try {
    return `no mistake: ${Deno.inspect(await make(kv))}`;
  } catch (error) {
    return error instanceof Error ? `${error.constructor.name}: ${error.message}` : `${error}`;
  }
}

for (const [sentence, program] of Object.entries(MANUAL)) {
  denoKvTest(`as in Deno KV: ${sentence}`, async (openTheirs) => {
    await using cluster = new StoreCluster();
    using ours = await openKv(cluster.addresses);
    using theirs = await openTheirs(":memory:");
    assertEquals(withPlainVersions(await program(ours)), withPlainVersions(await program(theirs)));
  }, problem);
}

denoKvTest("what Deno KV refuses is refused in the same words", async (openTheirs) => {
  await using cluster = new StoreCluster();
  using ours = await openKv(cluster.addresses);
  using theirs = await openTheirs(":memory:");
  await Promise.all([prepare(ours), prepare(theirs)]);
  for (const mistake of MISTAKES) {
    assertEquals(await mistakeOf(ours, mistake), await mistakeOf(theirs, mistake), mistake.toString());
  }
}, problem);

Deno.test({
  name: "what there is no queue for is refused, and a closed database says so",
  ignore: !isAllowed,
  async fn() {
    await using cluster = new StoreCluster();
    const kv: Deno.Kv = await openKv(cluster.addresses);
    await assertRejects(() => kv.enqueue("x"), TypeError, "drafty has no queues");
    await assertRejects(() => kv.listenQueue(() => {}), TypeError, "drafty has no queues");
    const reader = kv.watch([["a"]]).getReader();
    assertEquals((await reader.read()).done, false);
    const next = reader.read();
    kv.close();
    assertEquals((await next).done, true);
    await assertRejects(() => kv.get(["a"]), Error, "Bad resource ID");
    await assertRejects(() => kv.set(["a"], 1), Error, "Bad resource ID");
    kv[Symbol.dispose]();
  },
});

Deno.test({
  name: "databases of other names hold other pairs; a U64 is one of Deno's where there are any",
  ignore: !isAllowed,
  async fn() {
    await using cluster = new StoreCluster();
    using one: Kv = await openKv(cluster.addresses);
    using other = await openKv({ servers: cluster.nodes.map(({ address }) => address) }, {
      database: "other",
    });
    await one.set(["a"], new KvU64(7n));
    assertEquals((await other.get(["a"])).value, null);
    const { value } = await one.get<KvU64>(["a"]);
    assertEquals([value?.value, `${value}`], [7n, "7"]);
    await one.set(["b"], Uint8Array.of(1, 2));
    assertEquals((await one.get<Uint8Array>(["b"])).value?.buffer.byteLength, 2);
  },
});
