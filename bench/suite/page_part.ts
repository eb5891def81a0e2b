/**
 * What an open page costs a cluster under steady puts: the processor time of all nodes for a put, and the p99. One
 * cluster takes short turns with the page and without, so that other programs disturb both alike.
 *
 * There is no browser, which would take a processor from the nodes. The leader gets the requests that a page makes
 * while nobody clicks on it.
 *
 * @module
 */
import {
  benchValue,
  connectionsFor,
  LoadClients,
  medianOf,
  runLoad,
} from "../../src/cli/commands/bench/load/mod.ts";
import type { TestCluster } from "../../tests/chaos/cluster.ts";
import { sleep } from "../../tests/chaos/waiting.ts";
import { processorNsOf } from "../processor_time.ts";
import { USUAL_VALUE_BYTES, withCluster } from "./cluster_load.ts";
import type { Context, Figure } from "./figures.ts";

const PUTS_PER_SECOND = 20_000;
/** A turn begins with all of them at once. They are less than 1 % of its puts, so that this is not its p99. */
const INFLIGHT = 192;
const KEYS = 10_000;
/** A page asks for one picture in this time (`assets/main.js`). */
const TURN_MS = 1_000;
/** With every fifth picture it asks for the databases (`assets/store.js`). */
const PICTURES_PER_DATABASES = 5;
const WARM_UP_TURNS = 5;
/** Of each kind. With more, a round would take over a minute. */
const MAX_TURNS = 20;

interface Turn {
  readonly processorNs: number;
  readonly puts: number;
  readonly perSecond: number;
  readonly p99Ms: number;
  readonly errors: number;
}

export async function measurePage({ seconds, say }: Context): Promise<Figure[]> {
  return await withCluster(async (cluster) => {
    const { host, httpPort } = cluster.node(await cluster.waitForLeader()).address;
    const url = `http://${host}:${httpPort}/page`;
    using clients = new LoadClients(cluster.servers, connectionsFor(INFLIGHT));
    say("warming up");
    for (let turn = 0; turn < WARM_UP_TURNS; turn++) await takeTurn(cluster, clients, () => look(url, turn));

    const turnCount = Math.min(MAX_TURNS, Math.ceil(seconds) * PICTURES_PER_DATABASES);
    say(`${turnCount} turns with the page, and as many without`);
    const open: Turn[] = [];
    const closed: Turn[] = [];
    for (let turn = 0; turn < turnCount; turn++) {
      for (const isOpen of turn % 2 === 0 ? [true, false] : [false, true]) {
        if (isOpen) open.push(await takeTurn(cluster, clients, () => look(url, turn)));
        else closed.push(await takeTurn(cluster, clients));
      }
    }

    const compared = (name: string, unit: Figure["unit"], of: (turns: Turn[]) => number): Figure[] => [
      { name: `${name}: with the page`, value: of(open), unit },
      { name: `${name}: without`, value: of(closed), unit },
      { name: `${name}: ratio`, value: of(open) / of(closed), unit: "×" },
    ];
    return [
      ...compared("puts", "/s", (turns) => sumOf(turns, "perSecond") / turns.length),
      ...compared("processor time of the nodes for a put", "µs", (turns) => {
        return sumOf(turns, "processorNs") / sumOf(turns, "puts") / 1_000;
      }),
      // One snapshot would decide the p99 of all turns together.
      ...compared("p99 of the median turn", "ms", (turns) => medianOf(turns.map(({ p99Ms }) => p99Ms))),
      { name: "errors", value: sumOf([...open, ...closed], "errors"), unit: "count", goal: { atMost: 0 } },
    ];
  }, { hasHttp: true });
}

async function takeTurn(
  cluster: TestCluster,
  clients: LoadClients,
  beside?: () => Promise<void>,
): Promise<Turn> {
  const processorNs = () => cluster.nodes.reduce((sum, { pid }) => sum + processorNsOf(pid), 0);
  const beforeNs = processorNs();
  const [{ perSecond, latencies, errors }] = await Promise.all([
    runLoad(clients, {
      work: "put",
      inflight: INFLIGHT,
      seconds: TURN_MS / 1_000,
      warmUpSeconds: 0,
      keys: KEYS,
      value: benchValue(USUAL_VALUE_BYTES),
      mostPerSecond: PUTS_PER_SECOND,
    }),
    beside?.(),
  ]);
  const puts = latencies.count;
  return {
    processorNs: processorNs() - beforeNs,
    puts,
    perSecond,
    p99Ms: latencies.percentileMs(0.99),
    errors,
  };
}

async function look(url: string, turn: number): Promise<void> {
  // By then the load is steady, and all that the page causes still ends within its turn.
  await sleep(TURN_MS / 4);
  for (const path of turn % PICTURES_PER_DATABASES === 0 ? ["picture", "databases"] : ["picture"]) {
    const response = await fetch(`${url}/${path}`);
    const text = await response.text();
    if (!response.ok) throw new Error(`${url}/${path} answers ${response.status}: ${text}`);
  }
}

function sumOf(turns: readonly Turn[], name: keyof Turn): number {
  return turns.reduce((sum, turn) => sum + turn[name], 0);
}
