/**
 * Each alert for a cluster fires when what it is about happens to real nodes, and none does while all is well. Prometheus'
 * own promtool says so, from what the nodes answered at `/metrics`.
 *
 * @module
 */
import { fileURLToPath } from "node:url";
import { assertEquals, assertRejects } from "@std/assert";
import { environmentVariable } from "../../src/cli/environment.ts";
import { RpcClient } from "../../src/client/mod.ts";
import { processProblem, testOnProcesses } from "../chaos/registration.ts";
import { eventually, handOver, PATIENCE_MS } from "../chaos/waiting.ts";
import { HttpCluster } from "../http/http_node.ts";
import { END, INTERVAL, type Scrape, seriesOf } from "./scrapes.ts";

const RULES = fileURLToPath(new URL("../../deploy/alerts.yml", import.meta.url));
const PROMTOOL = environmentVariable("PROMTOOL") ?? "promtool";
/** What a write takes at a disk that is slow enough for every alert about that. */
const SLOW_SYNC_MS = 700;
const MAX_NOTE_BYTES = 64;

const problem = processProblem ?? await promtoolProblem();

async function promtoolProblem(): Promise<string | undefined> {
  try {
    await new Deno.Command(PROMTOOL, { args: ["--version"] }).output();
    return undefined;
  } catch {
    return "there is no promtool; Debian's package prometheus has it, or PROMTOOL says where it is";
  }
}

/** A cluster of which Prometheus would know. */
class WatchedCluster extends HttpCluster {
  readonly scrapes: Scrape[] = [];
  readonly client = new RpcClient({ servers: this.servers, timeoutMs: 20_000 });

  static async begin(nodeCount: number): Promise<WatchedCluster> {
    const cluster = new WatchedCluster(nodeCount);
    await Promise.all(cluster.config.nodes.map(({ id }) => cluster.start(id)));
    await cluster.client.put("colour", "green");
    await cluster.scrape();
    return cluster;
  }

  async scrape(): Promise<void> {
    const answers = this.config.nodes.map(async ({ id }) => {
      const text = await this.get(id, "/metrics").then(({ text }) => text, () => undefined);
      return [id, text] as const;
    });
    this.scrapes.push(new Map(await Promise.all(answers)));
  }

  /** Waits until a node says so, and takes that as the next scrape. */
  async scrapeWhen(pattern: RegExp): Promise<void> {
    await eventually(`a node to say ${pattern}`, PATIENCE_MS, async () => {
      await this.scrape();
      const texts = [...this.scrapes.at(-1)?.values() ?? []];
      if (texts.some((text) => text !== undefined && pattern.test(text))) return true;
      this.scrapes.pop();
    });
  }

  override async [Symbol.asyncDispose](): Promise<void> {
    this.client.close();
    await super[Symbol.asyncDispose]();
  }
}

/** Runs with another method of Deno's files. */
async function withFiles<Name extends "syncDataSync" | "writeSync">(
  name: Name,
  method: Deno.FsFile[Name],
  run: () => Promise<void>,
): Promise<void> {
  const real = Deno.FsFile.prototype[name];
  Deno.FsFile.prototype[name] = method;
  try {
    await run();
  } finally {
    Deno.FsFile.prototype[name] = real;
  }
}

/** Fails with what promtool says if other alerts fire in the end than these. */
async function assertAlerts(scrapes: readonly Scrape[], ...expected: string[]): Promise<void> {
  const firing = {
    expr: 'group by (alertname) (ALERTS{alertstate="firing"})',
    eval_time: END,
    exp_samples: expected.map((alert) => ({ labels: `{alertname="${alert}"}`, value: 1 })),
  };
  const test = { interval: INTERVAL, input_series: seriesOf(scrapes), promql_expr_test: [firing] };
  const file = await Deno.makeTempFile({ prefix: "drafty-alerts-", suffix: ".yml" });
  try {
    const all = { rule_files: [RULES], evaluation_interval: INTERVAL, tests: [test] };
    await Deno.writeTextFile(file, JSON.stringify(all)); // YAML takes JSON too
    const { stdout, stderr, success } = await new Deno.Command(PROMTOOL, { args: ["test", "rules", file] })
      .output();
    const said = new TextDecoder().decode(stdout) + new TextDecoder().decode(stderr);
    assertEquals(success ? "" : said, "");
    for (const alert of expected) seen.add(alert);
  } finally {
    await Deno.remove(file);
  }
}

const seen = new Set<string>();

/** The same scrape with other figures, for what a test cannot bring about. */
function changed(scrape: Scrape = new Map(), change: (text: string) => string): Scrape[] {
  return [new Map([...scrape].map(([node, text = ""]) => [node, change(text)]))];
}

testOnProcesses(
  "promtool finds nothing wrong with the names, the units and the form of the figures",
  async () => {
    await using cluster = await WatchedCluster.begin(1);
    const child = new Deno.Command(PROMTOOL, {
      args: ["check", "metrics"],
      stdin: "piped",
      stdout: "piped",
      stderr: "piped",
    }).spawn();
    const writer = child.stdin.getWriter();
    await writer.write(new TextEncoder().encode(cluster.scrapes[0]?.get(1)));
    await writer.close();
    const { stderr, success } = await child.output();
    assertEquals([new TextDecoder().decode(stderr), success], ["", true]);
  },
  problem,
);

testOnProcesses("a follower that is gone is a ticket; when a majority is, somebody is woken", async () => {
  await using cluster = await WatchedCluster.begin(3);
  await assertAlerts(cluster.scrapes);
  const { leader } = await cluster.client.ping();
  const [follower = 0, other = 0] = [1, 2, 3].filter((node) => node !== leader);
  await cluster.stop(follower);
  await cluster.scrapeWhen(/^drafty_follower_last_contact_seconds\{.*\} (0\.[6-9]|[1-9])/m);
  await assertAlerts(cluster.scrapes, "DraftyFollowerUnreachable", "DraftyNodeDown");
  await cluster.stop(other);
  await cluster.scrapeWhen(/^drafty_leader_id 0$/m);
  await assertAlerts(cluster.scrapes, "DraftyNoLeader", "DraftyNodeDown");
}, problem);

testOnProcesses(
  "when all nodes are gone, none can say that nobody leads: somebody is woken too",
  async () => {
    await using cluster = await WatchedCluster.begin(1);
    await cluster.stop(1);
    await cluster.scrape();
    await assertAlerts(cluster.scrapes, "DraftyClusterDown", "DraftyNodeDown");
  },
  problem,
);

testOnProcesses("a leader that changes again and again", async () => {
  await using cluster = await WatchedCluster.begin(3);
  for (let i = 0; i < 5; i++) {
    await handOver(cluster.client);
    await cluster.client.put("colour", `${i}`);
    await cluster.scrape();
  }
  await assertAlerts(cluster.scrapes, "DraftyFrequentElections");
}, problem);

testOnProcesses("a disk that is slow holds up the node and its writes", async () => {
  await using cluster = await WatchedCluster.begin(1);
  const slowSync = () => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, SLOW_SYNC_MS);
  await withFiles("syncDataSync", slowSync, async () => {
    await cluster.client.put("colour", "red");
    await cluster.client.put("colour", "blue");
  });
  await cluster.scrape();
  await assertAlerts(cluster.scrapes, "DraftyEventLoopStalled", "DraftySlowDisk", "DraftySlowWrites");
}, problem);

testOnProcesses("a disk that is full, and one that soon will be", async () => {
  await using cluster = await WatchedCluster.begin(1);
  const write = Deno.FsFile.prototype.writeSync;
  const noSpace = function (this: Deno.FsFile, bytes: Uint8Array) {
    // What the lock file notes takes the place of what it noted before.
    if (bytes.length < MAX_NOTE_BYTES) return write.call(this, bytes);
    throw Object.assign(new Error("No space left on device (os error 28)"), { code: "ENOSPC" });
  };
  await withFiles("writeSync", noSpace, async () => {
    for (let i = 0; i < 3; i++) {
      await assertRejects(() => cluster.client.put("colour", "red", { timeoutMs: 300 }));
      await cluster.scrape();
    }
  });
  await assertAlerts(cluster.scrapes, "DraftyDiskFull", "DraftyRequestsRejected");
  // No test can fill the disk of this machine, but it can say that it is nearly full.
  const nearlyFull = cluster.scrapes.slice(0, 1).map((scrape) =>
    new Map(
      [...scrape].map(([node, text]) => [node, text?.replace(/^(drafty_disk_free_bytes) .*/m, "$1 5e8")]),
    )
  );
  await assertAlerts(nearlyFull, "DraftyDiskSpaceLow");
}, problem);

testOnProcesses("a certificate that ends in ten days", async () => {
  await using cluster = await WatchedCluster.begin(1);
  const ending = (text: string) => `${text}drafty_certificate_expiration_timestamp_seconds ${10 * 86_400}\n`;
  await assertAlerts(changed(cluster.scrapes[0], ending), "DraftyCertificateExpiring"); // promtool's clock begins at 0
}, problem);

testOnProcesses("there is no alert that has not fired here", async () => {
  const alerts = (await Deno.readTextFile(RULES)).match(/(?<=alert: )\w+/g) ?? [];
  assertEquals(alerts.filter((alert) => !seen.has(alert)), []);
}, problem);
