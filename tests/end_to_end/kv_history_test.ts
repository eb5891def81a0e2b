/**
 * What clients of Deno KV see on nodes that stand still, hand over and die is one history: any node answers them, and
 * whatever they are answered could have come from one copy.
 *
 * @module
 */
import { assertEquals, assertGreater } from "@std/assert";
import { HistoryRecorder } from "../../src/sim/linearizability/history.ts";
import { checkLinearizability, describeViolation } from "../../src/sim/linearizability/linearizability.ts";
import { Random } from "../../src/platform/virtual/random.ts";
import { type TestCluster, withCluster } from "../chaos/cluster.ts";
import { testOnProcesses } from "../chaos/registration.ts";
import { sleep } from "../chaos/waiting.ts";

const KEYS = ["a", "b", "c"];
const CLIENTS_PER_NODE = 3;
/** Clients talk to these two; only the third dies, for what was not answered by then Deno sends again. */
const ASKED = [1, 2];
const MORTAL = 3;
const ROUNDS = 4;

testOnProcesses(
  "what Deno.openKv is answered by any node is linearizable, whatever happens to the others",
  async () => {
    const seed = crypto.getRandomValues(new Uint32Array(1))[0] ?? 0;
    Deno.env.set("DENO_KV_ACCESS_TOKEN", "any-token-will-do");
    await withCluster({ hasHttp: true }, async (cluster) => {
      await cluster.waitForLeader();
      const recorder = new HistoryRecorder();
      const stop = new AbortController();
      const databases = await Promise.all(
        ASKED.map((node) => Deno.openKv(`http://127.0.0.1:${cluster.node(node).address.httpPort}`)),
      );
      const clients = databases.flatMap((kv, at) =>
        Array.from({ length: CLIENTS_PER_NODE }, (_, number) => {
          const client = at * CLIENTS_PER_NODE + number + 1;
          return runClient(kv, client, new Random(seed, `client ${client}`), recorder, stop.signal);
        })
      );
      for (let round = 0; round < ROUNDS; round++) await disturb(cluster, ASKED[round % 2] ?? 1);
      stop.abort();
      await Promise.all(clients);
      for (const kv of databases) kv.close();
      const history = recorder.operations();
      const verdict = checkLinearizability(history);
      assertEquals(
        verdict.outcome,
        "linearizable",
        verdict.outcome === "linearizable" ? "" : `seed ${seed}: ${describeViolation(verdict)}`,
      );
      assertGreater(history.length, 100);
    });
  },
);

async function runClient(
  kv: Deno.Kv,
  client: number,
  random: Random,
  recorder: HistoryRecorder,
  stop: AbortSignal,
): Promise<void> {
  for (let i = 0; !stop.aborted; i++) {
    const key = random.pick(KEYS);
    if (random.next() < 0.5) {
      const id = recorder.invoke({ client, kind: "get", key });
      const { value } = await kv.get<string>([key]);
      recorder.complete(id, value ?? undefined);
    } else {
      const input = `${client}.${i}`;
      const id = recorder.invoke({ client, kind: "put", key, input });
      await kv.set([key], input);
      recorder.complete(id, undefined);
    }
    await sleep(random.between(0, 10), stop);
  }
}

/** One node stands still for a while; then the mortal one comes to lead, and is killed. */
async function disturb(cluster: TestCluster, paused: number): Promise<void> {
  cluster.node(paused).pause();
  await sleep(600);
  cluster.node(paused).resume();
  if (await cluster.waitForLeader() !== MORTAL) {
    using client = cluster.client();
    // It may be behind, or another may be elected in this moment: then another one loses its leader.
    await client.transfer(MORTAL).catch(() => {});
  }
  await cluster.node(MORTAL).kill();
  await sleep(400);
  await cluster.node(MORTAL).start();
}
