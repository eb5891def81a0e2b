/** The Prometheus metrics of a real node. */
import { assert, assertEquals } from "@std/assert";
import parsePrometheusTextFormat from "parse-prometheus-text-format";
import { Counter } from "../../../../examples/counter/counter.ts";
import { RpcClient } from "../../../../src/client/mod.ts";
import { testOnLoopback, untilLeader } from "../../../support/loopback.ts";
import { HttpCluster, HttpNode } from "../../../support/api/http_node.ts";
import { WAIT_TIMEOUT_MS } from "../../../support/waiting.ts";

interface MetricFamily {
  readonly name: string;
  readonly help: string;
  readonly type: string;
  readonly metrics: readonly {
    readonly value?: string;
    readonly count?: string;
    readonly labels?: Readonly<Record<string, string>>;
  }[];
}

testOnLoopback("/metrics is accepted by a third-party parser and reflects the workload", async () => {
  await using node = await HttpNode.start();
  // A retried put would be counted twice.
  const timeouts = { timeoutMs: WAIT_TIMEOUT_MS, attemptTimeoutMs: WAIT_TIMEOUT_MS };
  using client = new RpcClient({ servers: [{ host: "127.0.0.1", port: node.clientPort }], ...timeouts });
  await untilLeader(node.log);
  for (let i = 0; i < 20; i++) await client.put(`key ${i}`, "value");
  const { text } = await node.get("/metrics");
  const families: readonly MetricFamily[] = parsePrometheusTextFormat(text);
  assertEquals(families.length, text.match(/^# TYPE /gm)?.length);
  const first = (name: string, labels = {}) =>
    families.find((family) => family.name === name)?.metrics.find((metric) =>
      Object.entries(labels).every(([label, value]) => metric.labels?.[label] === value)
    );
  assertEquals(first("drafty_requests_total", { type: "put" })?.value, "20");
  assertEquals(first("drafty_role", { role: "leader" })?.value, "1");
  assertEquals(first("drafty_keys")?.value, "20");
  assert(Number(first("drafty_disk_free_bytes")?.value) > 0);
  // This parser keeps only one series of a labelled histogram.
  assert(text.includes('\ndrafty_request_duration_seconds_count{kind="write"} 20\n'), text);
  for (const name of ["commit", "wal_fsync", "apply", "proposal_queue", "event_loop_iteration"]) {
    assert(Number(first(`drafty_${name}_duration_seconds`)?.count) >= 20, name);
  }
});

testOnLoopback("metric names and units follow Prometheus conventions", async () => {
  await using node = await HttpNode.start();
  const families: readonly MetricFamily[] = parsePrometheusTextFormat((await node.get("/metrics")).text);
  const wrong = families.filter(({ name, help, type }) => {
    if (!/^(drafty|process)_[a-z_]+$/.test(name) || !help.endsWith(".")) return true;
    if ((type === "COUNTER") !== name.endsWith("_total")) return true;
    return /(_ms|_kb|_percent|_count|_sum|_bucket)$/.test(name) ||
      (type === "HISTOGRAM" && !name.endsWith("_seconds"));
  });
  assertEquals(wrong.map(({ name }) => name), []);
});

testOnLoopback("the Grafana dashboard and the alerts use only existing metrics", async () => {
  await using node = await HttpNode.start();
  const { text } = await node.get("/metrics");
  const known = new Set([...text.matchAll(/^# TYPE (\w+)/gm)].map(([, name]) => name));
  known.add("drafty_certificate_expiration_timestamp_seconds"); // exported only with TLS
  known.add("drafty_certificate_renewal_due_timestamp_seconds"); // exported only with TLS
  for (const file of ["grafana.json", "alerts.yml"]) {
    const source = await Deno.readTextFile(new URL(`../../../../deploy/${file}`, import.meta.url));
    const names = [...source.matchAll(/\b(?:drafty|process)_[a-z_]+(?=[{[\s)"]|$)/gm)].map(([name]) =>
      name.replace(/_seconds_(bucket|count)$/, "_seconds")
    );
    assert(names.length > 5, file);
    assertEquals(names.filter((name) => !known.has(name)), [], file);
  }
});

testOnLoopback("docs/reference/metrics.md lists every metric with its type", async () => {
  await using node = await HttpNode.start();
  const { text } = await node.get("/metrics");
  const page = await Deno.readTextFile(new URL("../../../../docs/reference/metrics.md", import.meta.url));
  const exported = [...text.matchAll(/^# TYPE (\w+ \w+)/gm)].map(([, metric]) => metric);
  exported.push("drafty_certificate_expiration_timestamp_seconds gauge"); // exported only with TLS
  exported.push("drafty_certificate_renewal_due_timestamp_seconds gauge"); // exported only with TLS
  const documented = [...page.matchAll(/^\| `(\w+)` +\| (\w+)/gm)].map(([, name, type]) => `${name} ${type}`);
  assertEquals(documented.sort(), exported.sort());
});

testOnLoopback("drafty_keys is omitted for a state machine without an item count", async () => {
  await using cluster = new HttpCluster(1);
  await cluster.start(1, { machine: new Counter() });
  const { text } = await cluster.get(1, "/metrics");
  assertEquals(text.match(/^drafty_(keys|data_bytes) .*/gm), ["drafty_data_bytes 8"]);
});

Deno.test({
  name: "free space is omitted from the metrics and the status if it is unknown",
  permissions: { net: "inherit", read: "inherit", write: "inherit", env: "inherit", sys: false },
  async fn() {
    await using node = await HttpNode.start();
    assertEquals((await node.get("/metrics")).text.match(/^drafty_disk_free_bytes .*/m), null);
    assertEquals(JSON.parse((await node.get("/v1/status")).text)[0].free_bytes, null);
  },
});

testOnLoopback("an etcd method that is not implemented does not count as an internal error", async () => {
  await using node = await HttpNode.start();
  const response = await node.fetch("/v3/auth/enable", { method: "POST" });
  await response.body?.cancel();
  assertEquals(response.status, 501);
  const { text } = await node.get("/metrics");
  assertEquals(text.match(/^drafty_requests_failed_total\{.*[1-9]$/gm), [
    'drafty_requests_failed_total{code="no_such_path"} 1',
  ]);
});
