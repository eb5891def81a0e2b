/** The figures of a real node, as those read them who watch it. */
import { assert, assertEquals } from "@std/assert";
import parsePrometheusTextFormat from "parse-prometheus-text-format";
import { Counter } from "../../../examples/counter/counter.ts";
import { RpcClient } from "../../../src/client/mod.ts";
import { testOnLoopback, untilLeads } from "../../node/loopback.ts";
import { HttpCluster, HttpNode } from "../http_node.ts";

interface Parsed {
  readonly name: string;
  readonly help: string;
  readonly type: string;
  readonly metrics: readonly {
    readonly value?: string;
    readonly count?: string;
    readonly labels?: Readonly<Record<string, string>>;
  }[];
}

testOnLoopback("a parser that others wrote reads /metrics, and finds there what was done", async () => {
  await using node = await HttpNode.start();
  using client = new RpcClient({ servers: [{ host: "127.0.0.1", port: node.clientPort }] });
  await untilLeads(node.log);
  for (let i = 0; i < 20; i++) await client.put(`key ${i}`, "value");
  const { text } = await node.get("/metrics");
  const families: readonly Parsed[] = parsePrometheusTextFormat(text);
  assertEquals(families.length, text.match(/^# TYPE /gm)?.length);
  const first = (name: string, labels = {}) =>
    families.find((family) => family.name === name)?.metrics.find((metric) =>
      Object.entries(labels).every(([label, word]) => metric.labels?.[label] === word)
    );
  assertEquals(first("drafty_requests_total", { type: "put" })?.value, "20");
  assertEquals(first("drafty_role", { role: "leader" })?.value, "1");
  assertEquals(first("drafty_keys")?.value, "20");
  // Of histograms with labels this parser keeps one only.
  assert(text.includes('\ndrafty_request_duration_seconds_count{kind="write"} 20\n'), text);
  for (const name of ["commit", "wal_fsync", "apply", "proposal_queue", "event_loop_iteration"]) {
    assert(Number(first(`drafty_${name}_duration_seconds`)?.count) >= 20, name);
  }
});

testOnLoopback("names and units follow the conventions of Prometheus", async () => {
  await using node = await HttpNode.start();
  const families: readonly Parsed[] = parsePrometheusTextFormat((await node.get("/metrics")).text);
  const wrong = families.filter(({ name, help, type }) => {
    if (!/^(drafty|process)_[a-z_]+$/.test(name) || !help.endsWith(".")) return true;
    if ((type === "COUNTER") !== name.endsWith("_total")) return true;
    return /(_ms|_kb|_percent|_count|_sum|_bucket)$/.test(name) ||
      (type === "HISTOGRAM" && !name.endsWith("_seconds"));
  });
  assertEquals(wrong.map(({ name }) => name), []);
});

testOnLoopback("the dashboard and the alerts ask for figures that there are", async () => {
  await using node = await HttpNode.start();
  const { text } = await node.get("/metrics");
  const known = new Set([...text.matchAll(/^# TYPE (\w+)/gm)].map(([, name]) => name));
  known.add("drafty_certificate_expiration_timestamp_seconds"); // of nodes with TLS
  for (const file of ["grafana.json", "alerts.yml"]) {
    const asked = await Deno.readTextFile(new URL(`../../../deploy/${file}`, import.meta.url));
    const names = [...asked.matchAll(/\b(?:drafty|process)_[a-z_]+(?=[{[\s)"]|$)/gm)].map(([name]) =>
      name.replace(/_seconds_bucket$/, "_seconds")
    );
    assert(names.length > 5, file);
    assertEquals(names.filter((name) => !known.has(name)), [], file);
  }
});

testOnLoopback("a state machine that counts nothing has no figure for keys", async () => {
  await using cluster = new HttpCluster(1);
  await cluster.start(1, { machine: new Counter() });
  const { text } = await cluster.get(1, "/metrics");
  assertEquals(text.match(/^drafty_(keys|data_bytes) .*/gm), ["drafty_data_bytes 8"]);
});
