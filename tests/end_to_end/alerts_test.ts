/**
 * Evaluates the alert rules with promtool against metrics scraped from real nodes. Each alert must fire for
 * its failure, and none for a healthy cluster.
 *
 * @module
 */
import { fileURLToPath } from "node:url";
import { assertEquals, assertRejects } from "@std/assert";
import { environmentVariable } from "../../src/cli/environment.ts";
import { connect, RpcClient } from "../../src/client/mod.ts";
import { programProblem, testOnProcesses } from "../support/registration.ts";
import { eventually, transferLeadership, WAIT_TIMEOUT_MS } from "../support/waiting.ts";
import { HttpCluster } from "../support/api/http_node.ts";
import { KeyValueMachine } from "../../src/kv/key_value_machine.ts";

const RULES = fileURLToPath(new URL("../../deploy/alerts.yml", import.meta.url));
const PROMTOOL = environmentVariable("PROMTOOL") ?? "promtool";
/** Slow enough to trigger every latency alert. */
const SLOW_SYNC_MS = 700;
const MAX_LOCK_RECORD_BYTES = 64;
const HAS_LEADER = /^drafty_leader_id [1-9]/m;

/** The simulated scrape interval. The tests scrape faster. */
const STEP_SECONDS = 15;
const STEPS_BEFORE = 20;
/** The last scrape is repeated long enough for pending alerts to fire. */
const STEPS_AFTER = 30;
/** Late enough for every alert to have fired. */
const EVAL_TIME = `${(STEPS_BEFORE + STEPS_AFTER / 3) * STEP_SECONDS}s`;
const INTERVAL = `${STEP_SECONDS}s`;

/** Each node's `/metrics` response, or undefined if the node was down. */
type Scrape = ReadonlyMap<number, string | undefined>;

const problem = programProblem(PROMTOOL);

/** A cluster that records scrapes of its metrics. */
class ScrapedCluster extends HttpCluster {
  readonly scrapes: Scrape[] = [];
  readonly client = new RpcClient({ servers: this.servers, timeoutMs: 20_000 });
  readonly #realSync = Deno.FsFile.prototype.syncData;

  static async create(nodeCount: number): Promise<ScrapedCluster> {
    const cluster = new ScrapedCluster(nodeCount);
    // There are so few samples that one slow fsync on the host's disk would fire DraftySlowDisk.
    Deno.FsFile.prototype.syncData = () => Promise.resolve();
    await Promise.all(cluster.config.nodes.map(({ id }) => cluster.start(id)));
    await cluster.client.put("colour", "green");
    await cluster.scrapeWhen(HAS_LEADER, "every");
    return cluster;
  }

  async scrape(): Promise<void> {
    const responses = this.config.nodes.map(async ({ id }) => {
      const text = await this.get(id, "/metrics").then(({ text }) => text, () => undefined);
      // A busy host lengthens the timeout, which would fire DraftySlowFailover in any test.
      return [id, text?.replace(/^(drafty_election_timeout_seconds) .*/m, "$1 0.27")] as const;
    });
    this.scrapes.push(new Map(await Promise.all(responses)));
  }

  /** Polls until some or every node's metrics match `pattern`, and records only that scrape. */
  async scrapeWhen(pattern: RegExp, nodes: "some" | "every" = "some"): Promise<void> {
    await eventually(`metrics matching ${pattern}`, WAIT_TIMEOUT_MS, async () => {
      await this.scrape();
      const texts = [...this.scrapes.at(-1)?.values() ?? []];
      if (texts[nodes]((text) => text !== undefined && pattern.test(text))) return true;
      this.scrapes.pop();
    });
  }

  override async [Symbol.asyncDispose](): Promise<void> {
    Deno.FsFile.prototype.syncData = this.#realSync;
    this.client.close();
    await super[Symbol.asyncDispose]();
  }
}

/** Stubs a method of `Deno.FsFile` for the duration of `run`. */
async function withFileStub<Name extends "syncData" | "write">(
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

/** Asserts that exactly the `expected` alerts are firing after the last scrape. */
async function assertAlerts(scrapes: readonly Scrape[], ...expected: string[]): Promise<void> {
  const firing = {
    expr: 'group by (alertname) (ALERTS{alertstate="firing"})',
    eval_time: EVAL_TIME,
    exp_samples: expected.map((alert) => ({ labels: `{alertname="${alert}"}`, value: 1 })),
  };
  const test = { interval: INTERVAL, input_series: toInputSeries(scrapes), promql_expr_test: [firing] };
  const file = await Deno.makeTempFile({ prefix: "drafty-alerts-", suffix: ".yml" });
  try {
    const all = { rule_files: [RULES], evaluation_interval: INTERVAL, tests: [test] };
    await Deno.writeTextFile(file, JSON.stringify(all)); // JSON is valid YAML
    const { stdout, stderr, success } = await new Deno.Command(PROMTOOL, { args: ["test", "rules", file] })
      .output();
    const output = new TextDecoder().decode(stdout) + new TextDecoder().decode(stderr);
    assertEquals(success ? "" : output, "");
    for (const alert of expected) firedAlerts.add(alert);
  } finally {
    await Deno.remove(file);
  }
}

const firedAlerts = new Set<string>();

/** Edits a scrape to simulate a condition that a test cannot cause. */
function editScrape(scrape: Scrape = new Map(), change: (text: string) => string): Scrape[] {
  return [new Map([...scrape].map(([node, text = ""]) => [node, change(text)]))];
}

testOnProcesses(
  "the metrics pass promtool's lint",
  async () => {
    await using cluster = await ScrapedCluster.create(1);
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

testOnProcesses("losing a follower raises a ticket; losing the quorum pages", async () => {
  await using cluster = await ScrapedCluster.create(3);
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
  "losing all nodes pages, although none is left to report the missing leader",
  async () => {
    await using cluster = await ScrapedCluster.create(1);
    await cluster.stop(1);
    await cluster.scrape();
    await assertAlerts(cluster.scrapes, "DraftyClusterDown", "DraftyNodeDown");
  },
  problem,
);

testOnProcesses("alerts on frequent leader changes", async () => {
  await using cluster = await ScrapedCluster.create(3);
  for (let i = 0; i < 5; i++) {
    await transferLeadership(cluster.client);
    await cluster.client.put("colour", `${i}`);
    await cluster.scrapeWhen(HAS_LEADER, "every");
  }
  await assertAlerts(cluster.scrapes, "DraftyFrequentElections");
}, problem);

testOnProcesses("a slow disk triggers the disk and write latency alerts", async () => {
  await using cluster = await ScrapedCluster.create(1);
  const slowSync = () => new Promise<void>((resolve) => setTimeout(resolve, SLOW_SYNC_MS));
  await withFileStub("syncData", slowSync, async () => {
    await cluster.client.put("colour", "red");
    await cluster.client.put("colour", "blue");
  });
  await cluster.scrape();
  await assertAlerts(cluster.scrapes, "DraftySlowDisk", "DraftySlowWrites");
}, problem);

testOnProcesses("alerts on a stalled event loop", async () => {
  await using cluster = await ScrapedCluster.create(1);
  const { apply } = KeyValueMachine.prototype;
  KeyValueMachine.prototype.apply = function (...args) {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, SLOW_SYNC_MS);
    return apply.apply(this, args);
  };
  try {
    for (const colour of ["red", "blue"]) await cluster.client.put("colour", colour);
  } finally {
    KeyValueMachine.prototype.apply = apply;
  }
  await cluster.scrape();
  await assertAlerts(cluster.scrapes, "DraftyEventLoopStalled", "DraftySlowWrites");
}, problem);

testOnProcesses("alerts on a full and on a nearly full disk", async () => {
  await using cluster = await ScrapedCluster.create(1);
  const write = Deno.FsFile.prototype.write;
  const noSpace = function (this: Deno.FsFile, bytes: Uint8Array) {
    // The lock file is overwritten in place, which needs no free space.
    if (bytes.length < MAX_LOCK_RECORD_BYTES) return write.call(this, bytes);
    throw Object.assign(new Error("No space left on device (os error 28)"), { code: "ENOSPC" });
  };
  await withFileStub("write", noSpace, async () => {
    for (let i = 0; i < 3; i++) {
      await assertRejects(() => cluster.client.put("colour", "red", { timeoutMs: 300 }));
      await cluster.scrape();
    }
  });
  await assertAlerts(cluster.scrapes, "DraftyDiskFull", "DraftyRequestsRejected");
  // A test cannot fill the host's disk, so fake the metric.
  const nearlyFull = cluster.scrapes.slice(0, 1).map((scrape) =>
    new Map(
      [...scrape].map(([node, text]) => [node, text?.replace(/^(drafty_disk_free_bytes) .*/m, "$1 5e8")]),
    )
  );
  await assertAlerts(nearlyFull, "DraftyDiskSpaceLow");
}, problem);

testOnProcesses("alerts on a certificate only once it is due for renewal", async () => {
  await using cluster = await ScrapedCluster.create(1);
  // promtool's clock starts at 0.
  const dueAt = (seconds: number) =>
    editScrape(
      cluster.scrapes[0],
      (text) => `${text}drafty_certificate_renewal_due_timestamp_seconds ${seconds}\n`,
    );
  await assertAlerts(dueAt(3_600));
  await assertAlerts(dueAt(60), "DraftyCertificateExpiring");
}, problem);

testOnProcesses(
  "alerts on two UIDs in one cluster, but not on an empty one or another cluster's",
  async () => {
    await using cluster = await ScrapedCluster.create(1);
    const text = cluster.scrapes[0]!.get(1)!;
    const withSecondNode = (
      labels: string,
    ) => [new Map([[1, text], [2, text.replace(/cluster="local",cluster_uid="\w+"/, labels)]])];
    await assertAlerts(withSecondNode('cluster="local",cluster_uid=""'));
    await assertAlerts(withSecondNode('cluster="other",cluster_uid="0f"'));
    await assertAlerts(withSecondNode('cluster="local",cluster_uid="0f"'), "DraftyClusterSplit");
  },
  problem,
);

testOnProcesses("alerts when the last backup is more than a day old", async () => {
  await using cluster = await ScrapedCluster.create(1);
  const age = (text: string) =>
    text.replace(/^(drafty_last_backup_timestamp_seconds) .*/m, `$1 ${-27 * 3_600}`);
  await assertAlerts(editScrape(cluster.scrapes[0], age), "DraftyBackupOverdue");
}, problem);

testOnProcesses("alerts when the storage quota is nearly used up", async () => {
  await using cluster = await ScrapedCluster.create(1);
  const fill = (text: string) =>
    text.replace(/^(drafty_quota_bytes) .*/m, "$1 100").replace(/^(drafty_quota_used_bytes) .*/m, "$1 81");
  await assertAlerts(editScrape(cluster.scrapes[0], fill), "DraftyQuotaNearlyFull");
}, problem);

testOnProcesses("alerts on failed queue messages, and on those that retention drops", async () => {
  await using cluster = await ScrapedCluster.create(1);
  await using client = await connect({ servers: cluster.servers, timeoutMs: 20_000 });
  await client.queue().enqueue("job", { backoffScheduleMs: [] });
  void client.queue().listen(() => Promise.reject(new Error("expected")), { onError() {} });
  await cluster.scrapeWhen(/state="failed"\} 1/);
  await assertAlerts(cluster.scrapes.slice(-1), "DraftyQueueMessagesFailed");
  // The simulated time starts at 0.
  const dropAt = (seconds: number) =>
    editScrape(cluster.scrapes.at(-1), (text) =>
      text.replace(
        /^drafty_queue_dropped_messages_total(\S+) 0/m,
        `drafty_queue_dropped_messages_total$1 1\ndrafty_queue_last_drop_timestamp_seconds$1 ${seconds}`,
      ));
  await assertAlerts(dropAt(0), "DraftyQueueMessagesFailed", "DraftyQueueMessagesDropped");
  // A queue with an old drop returns to the reported ones.
  await assertAlerts(dropAt(-2 * 3_600), "DraftyQueueMessagesFailed");
}, problem);

testOnProcesses("alerts on an old or large backlog, but not on a new and small one", async () => {
  await using cluster = await ScrapedCluster.create(1);
  await using client = await connect({ servers: cluster.servers, timeoutMs: 20_000 });
  await client.queue().enqueue("job");
  await cluster.scrapeWhen(/state="ready"\} 1/);
  await assertAlerts(cluster.scrapes.slice(-1));
  const heldBack = (text: string) => text.replace(/^(drafty_queue_age_seconds\S+) .*/m, "$1 1000");
  await assertAlerts(editScrape(cluster.scrapes.at(-1), heldBack));
  const age = (text: string) => text.replace(/^(drafty_queue_backlog_age_seconds\S+) .*/m, "$1 1000");
  await assertAlerts(editScrape(cluster.scrapes.at(-1), age), "DraftyQueueBacklogOld");
  const runFor = (seconds: number) => (text: string) =>
    text.replace(/^(drafty_queue_claim_age_seconds\S+) .*/m, `$1 ${seconds}`);
  await assertAlerts(editScrape(cluster.scrapes.at(-1), runFor(3_500)));
  await assertAlerts(editScrape(cluster.scrapes.at(-1), runFor(3_700)), "DraftyQueueJobHung");
  await client.queue().pause();
  await cluster.scrapeWhen(/^drafty_queue_paused\S+ 1/m);
  await assertAlerts(editScrape(cluster.scrapes.at(-1), age), "DraftyQueuePaused");
  await client.queue().resume();
  await cluster.scrapeWhen(/^drafty_queue_paused\S+ 0/m);
  const old = age(cluster.scrapes.at(-1)!.get(1)!);
  const paused = old.replace(/^(drafty_queue_paused\S+) 0/m, "$1 1");
  // A follower that is cut off still sees the pause.
  const follower = paused.replace('drafty_role{role="leader"} 1', 'drafty_role{role="leader"} 0');
  await assertAlerts([new Map([[1, old], [2, follower]])], "DraftyQueueBacklogOld");
  // The pause ended less than five minutes ago.
  await assertAlerts([new Map([[1, paused]]), new Map([[1, old]])]);
  // With many old queues, each is the oldest only briefly.
  const rotating = Array.from({ length: 20 }, (_, step) => {
    const ages = [0, 1, 2].map((tenant) =>
      `drafty_queue_backlog_age_seconds{database="",queue="${tenant}"} ${step % 3 === tenant ? 1_000 : 0}\n`
    );
    return editScrape(cluster.scrapes.at(-1), (text) => text + ages.join(""));
  });
  await assertAlerts(rotating.flat(), "DraftyQueueBacklogOld");
  const cutOff = (text: string) =>
    age(text).replace('drafty_role{role="leader"} 1', 'drafty_role{role="leader"} 0');
  await assertAlerts(editScrape(cluster.scrapes.at(-1), cutOff));
  const overflow = (text: string) => text.replace(/^(drafty_unmonitored_queues) 0/m, "$1 1");
  await assertAlerts(editScrape(cluster.scrapes.at(-1), overflow), "DraftyQueuesUnmonitored");
  const resize = (used: number, limit: number) =>
    editScrape(cluster.scrapes.at(-1), (text) =>
      text.replace(/^(drafty_quota_bytes) .*/m, "$1 100e6")
        .replace(/^(drafty_queue_used_bytes\S+) .*/m, `$1 ${used}`)
        .replace(/^(drafty_queue_limit_bytes\S+) .*/m, `$1 ${limit}`));
  await assertAlerts(resize(30e6, 58e6), "DraftyQueueFillingUp");
  await assertAlerts(resize(1e3, 14e6), "DraftyQueueSpaceLow");
}, problem);

testOnProcesses("alerts on a hung disk and on a much longer election timeout", async () => {
  await using cluster = await ScrapedCluster.create(1);
  const delay = (text: string) =>
    text.replace(/^(drafty_(disk_wait|election_timeout)_seconds) .*/gm, "$1 60");
  await assertAlerts(editScrape(cluster.scrapes[0], delay), "DraftyDiskHung", "DraftySlowFailover");
}, problem);

testOnProcesses("alerts on a state mismatch and on a wrong clock", async () => {
  await using cluster = await ScrapedCluster.create(2);
  await cluster.scrapeWhen(/^drafty_clock_offset_seconds\{/m);
  const replace = (pattern: RegExp, value: number) =>
    editScrape(cluster.scrapes.at(-1), (text) => text.replace(pattern, `$1 ${value}`));
  await assertAlerts(replace(/^(drafty_follower_state_mismatch\S+) 0/m, 1), "DraftyStateMismatch");
  await assertAlerts(replace(/^(drafty_clock_offset_seconds\S+) .*/m, -600), "DraftyClockWrong");
}, problem);

testOnProcesses("alerts on failures that keep being slow, however many quick ones there are", async () => {
  await using cluster = await ScrapedCluster.create(1);
  const fail = (quickCount: number, slowCount: number) =>
    Array.from(
      { length: STEPS_BEFORE },
      (_, step) =>
        editScrape(
          cluster.scrapes[0],
          (text) =>
            text.replace(/^(drafty_failed_request_\S+_bucket\{le="0.5"\}) .*/m, `$1 ${step * quickCount}`)
              .replace(/^(drafty_failed_request_\S+_count) .*/m, `$1 ${step * (quickCount + slowCount)}`),
        ),
    ).flat();
  await assertAlerts(fail(1_000, 0));
  await assertAlerts(fail(1_000, 1), "DraftySlowFailures");
}, problem);

testOnProcesses("the tests above cover every alert", async () => {
  const alerts = (await Deno.readTextFile(RULES)).match(/(?<=alert: )\w+/g) ?? [];
  assertEquals(alerts.filter((alert) => !firedAlerts.has(alert)), []);
}, problem);

/** Converts recorded scrapes into input series for `promtool test rules`. */
function toInputSeries(scrapes: readonly Scrape[]): { series: string; values: string }[] {
  const parsed = scrapes.map(parseSamples);
  const names = [...new Set(parsed.flatMap((samples) => [...samples.keys()]))];
  return names.map((series) => {
    const [first = "_", ...rest] = parsed.map((samples) => samples.get(series) ?? "_");
    const last = rest.at(-1) ?? first;
    // Extrapolate an unreachable node's time since last contact, instead of waiting a real minute.
    const growth = series.includes("_last_contact_seconds") && Number(last) > 0.5 ? STEP_SECONDS : 0;
    const before = first === "_" ? `_x${STEPS_BEFORE}` : `${first}x${STEPS_BEFORE}`;
    const after = last === "_" ? `_x${STEPS_AFTER}` : `${last}+${growth}x${STEPS_AFTER}`;
    return { series, values: [before, ...rest.slice(0, -1), after].join(" ") };
  });
}

function parseSamples(scrape: Scrape): Map<string, string> {
  const samples = new Map<string, string>();
  for (const [node, text] of scrape) {
    const target = `job="drafty",instance="${node}"`;
    samples.set(`up{${target}}`, text === undefined ? "0" : "1");
    for (const line of text?.split("\n") ?? []) {
      const [, name, labels, value] = /^([a-z_]+)(?:\{(.*)\})? (\S+)$/.exec(line) ?? [];
      if (name === undefined || value === undefined) continue;
      samples.set(`${name}{${labels === undefined ? "" : `${labels},`}${target}}`, value);
    }
  }
  return samples;
}
