/**
 * Checks Deno KV histories for linearizability under pauses, leadership transfers and crashes.
 *
 * @module
 */
import { assertEquals, assertGreater } from "@std/assert";
import { OperationRecorder } from "../../../sim/linearizability/history.ts";
import { checkLinearizability, describeViolation } from "../../../sim/linearizability/linearizability.ts";
import { Random } from "../../../sim/platform/random.ts";
import { type NodeCluster, withCluster } from "../../support/processes/cluster.ts";
import { testOnProcesses } from "../../support/registration.ts";
import { sleep } from "../../support/waiting.ts";

const KEYS = ["a", "b", "c"];
const CLIENTS_PER_NODE = 3;
/** Clients use only nodes that are never killed, because Deno's retries could apply a write twice. */
const GATEWAYS = [1, 2];
const VICTIM = 3;
/** The faults leave little time for requests, so a slow host needs more rounds to complete enough of them. */
const ROUNDS = { min: 4, max: 12 };
const MIN_OPERATIONS = 100;

testOnProcesses(
  "Deno.openKv is linearizable across nodes under pauses and crashes",
  async () => {
    const seed = crypto.getRandomValues(new Uint32Array(1))[0] ?? 0;
    Deno.env.set("DENO_KV_ACCESS_TOKEN", "any-token-will-do");
    await withCluster({ hasHttp: true }, async (cluster) => {
      await cluster.waitForLeader();
      const recorder = new OperationRecorder();
      const stop = new AbortController();
      const databases = await Promise.all(
        // Not the advertised address, so that failover does not direct a client to the victim.
        GATEWAYS.map((node) => Deno.openKv(`http://localhost:${cluster.node(node).address.httpPort}`)),
      );
      const clients = databases.flatMap((kv, at) =>
        Array.from({ length: CLIENTS_PER_NODE }, (_, number) => {
          const client = at * CLIENTS_PER_NODE + number + 1;
          return runClient(kv, client, new Random(seed, `client ${client}`), recorder, stop.signal);
        })
      );
      for (let round = 0; round < ROUNDS.max; round++) {
        if (round >= ROUNDS.min && recorder.operations().length > MIN_OPERATIONS) break;
        await injectFaults(cluster, GATEWAYS[round % 2] ?? 1);
      }
      stop.abort();
      await Promise.all(clients);
      for (const kv of databases) kv.close();
      const history = recorder.operations();
      const result = checkLinearizability(history);
      assertEquals(
        result.outcome,
        "linearizable",
        result.outcome === "linearizable" ? "" : `seed ${seed}: ${describeViolation(result)}`,
      );
      assertGreater(history.length, MIN_OPERATIONS);
    });
  },
);

async function runClient(
  kv: Deno.Kv,
  client: number,
  random: Random,
  recorder: OperationRecorder,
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

/** Pauses one node briefly, then makes the victim leader and kills it. */
async function injectFaults(cluster: NodeCluster, paused: number): Promise<void> {
  cluster.node(paused).pause();
  await sleep(600);
  cluster.node(paused).resume();
  if (await cluster.waitForLeader() !== VICTIM) {
    using client = cluster.client();
    // Best effort: the transfer fails if the victim is lagging or an election is in progress.
    await client.transfer(VICTIM).catch(() => {});
  }
  await cluster.node(VICTIM).kill();
  await sleep(400);
  await cluster.node(VICTIM).start();
}
