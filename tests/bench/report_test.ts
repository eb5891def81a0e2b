import { assertEquals, assertStringIncludes } from "@std/assert";
import published from "../../bench/results/latest.json" with { type: "text" };
import type { Metric } from "../../bench/suite/measurement.ts";
import { formatForTerminal, renderFiles } from "../../bench/suite/report.ts";
import {
  addSample,
  describeRatios,
  findRatios,
  findRow,
  type PartResult,
  type Results,
  type Row,
} from "../../bench/suite/results.ts";
import { SELECTIONS } from "../../bench/suite/selections.ts";
import { addTargets } from "../../bench/suite/targets.ts";
import { FASTEST, tabulateWidth } from "../../bench/suite/width_report.ts";
import { goldenFile } from "../support/golden.ts";
import expected from "./testdata/report.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);
const canRead = Deno.permissions.querySync({ name: "read" }).state === "granted";

Deno.test("the report shows medians, ratios, targets and failed measurements", () => {
  const provenance = {
    date: "2000-01-01",
    commit: "abc",
    host: "Host",
    fileSystem: { type: "ext4", journaled: true },
    method: "Method",
    etcdVersion: "3.5.0",
  };
  const native: PartResult = { title: "Title", ...provenance, rows: [], errors: [] };
  const add = (metric: Omit<Row, "runs">, runs: Record<string, number[]>) => {
    for (const [side, values] of Object.entries(runs)) {
      for (const value of values) addSample(native, { metric, side, value });
    }
  };
  add({ name: "Put, 256 clients", unit: "/s", target: { ratio: 2 } }, { drafty: [90, 10, 30], etcd: [10] });
  add({ name: "Put, 1 client, p50", unit: "ms", target: { ratio: 2 } }, { drafty: [3], etcd: [1] });
  add({ name: "Put, 1 client, p99", unit: "ms", detail: true }, { drafty: [8], etcd: [4] });
  add({ name: "Get, 256 clients", unit: "/s", target: { ratio: 2 } }, { drafty: [30], floor: [10] });
  add({ name: "Idle RSS", unit: "MB", target: { value: 80 } }, { drafty: [80], etcd: [20] });
  add({ name: "Results", unit: "/s", target: { ratio: 2, peer: "floor" } }, { drafty: [30], floor: [10] });
  addSample(native, { error: "etcd timed out" });
  const template = ["highlights", "chart", "native", "etcd-api", "large", "provenance"].map((name) =>
    `<!-- bench:${name} -->old<!-- /bench -->`
  );
  const etcdApi: PartResult = {
    ...native,
    fileSystem: { type: "tmpfs", journaled: false },
    errors: [],
    rows: [{ name: "Put, 256 clients", unit: "/s", runs: { drafty: [7], etcd: [10], baseline: [2] } }],
  };
  const files = renderFiles({ native, "etcd-api": etcdApi }, () => template.join("\nkept\n"));
  golden("blocks", files["README.md"]!);
  golden("terminal", formatForTerminal(etcdApi));
  golden("targets without results", formatForTerminal(addTargets({ kubernetes: etcdApi }).kubernetes!));
  golden("full results", files["bench/results/latest.md"]!);
  assertEquals(files["docs/images/benchmarks.svg"]!.includes("NaN"), false);
});

Deno.test("a width cell is compared with etcd, else with the fastest interface, else with nothing", () => {
  const rows: Row[] = [
    {
      name: "List; Library; 10 keys",
      unit: "ms",
      runs: { drafty: [30, 40], etcd: [20, 20], [FASTEST]: [10, 10] },
    },
    { name: "History; Library; 10 keys", unit: "ms", runs: { drafty: [30], [FASTEST]: [10] } },
    { name: "History; CLI; 10 keys", unit: "ms", runs: { drafty: [40] } },
  ];
  assertEquals(tabulateWidth({ rows })[1], [["List", "30 (1.5–2×)", "–"], ["History", "30 (3×†)", "40"]]);
});

const PART: PartResult = {
  title: "",
  date: "2000-01-01",
  commit: "abc",
  host: "Host",
  method: "",
  rows: [],
  errors: [],
};

function renderBlocks(results: Results, ...names: string[]): string {
  const template = names.map((name) => `<!-- bench:${name} --><!-- /bench -->`).join("\n");
  return renderFiles(addTargets(results), () => template)["README.md"]!;
}

Deno.test("the highlights have the range of the geometric mean for both sizes", () => {
  const rows: Row[] = [
    { name: "Get; CLI; 1000 keys", unit: "ms", runs: { drafty: [1, 2], etcd: [1, 1] } },
    { name: "Put; CLI; 1000 keys", unit: "ms", runs: { drafty: [4, 8], etcd: [1, 1] } },
    { name: "Get; CLI; 10 keys", unit: "ms", detail: true, runs: { drafty: [5, 6], etcd: [1, 1] } },
  ];
  const text = renderBlocks({ width: { ...PART, rows } }, "highlights");
  assertStringIncludes(text, "2.0–4.0× slower with 1,000 keys, and 5.0–6.0× slower with 10 keys.");
});

Deno.test("a page leaves out a row that has a target but no measurement", () => {
  assertEquals(renderBlocks({ queues: PART }, "job-queues").match(/^\|/gm)?.length, 2);
});

Deno.test("a page has one stamp if the parts that it shows come from one build and host", () => {
  const render = (queues: Partial<PartResult>) => {
    const results = { zones: PART, queues: { ...PART, ...queues }, large: { ...PART, commit: "unshown" } };
    const text = renderBlocks(results, "provenance", "zone-trips", "job-queues");
    return text.match(/(Measured on|- `).* at commit `\w+`/g);
  };
  assertEquals(render({}), ["Measured on 2000-01-01 at commit `abc`"]);
  assertEquals(render({ date: "2000-01-02" }), ["Measured on 2000-01-01 to 2000-01-02 at commit `abc`"]);
  assertEquals(render({ commit: "def" }), [
    "- `zones`: 2000-01-01 at commit `abc`",
    "- `queues`: 2000-01-01 at commit `def`",
  ]);
  assertEquals(render({ host: "Other" })?.length, 2);
});

Deno.test("the direction of a comparison depends on the unit", () => {
  const compare = (unit: Metric["unit"]) =>
    [50, 102, 200].map((value) => describeRatios([value / 100], unit));
  assertEquals(compare("/s"), ["2.0× slower", "1.02× faster", "2.0× faster"]);
  assertEquals(compare("ms"), ["2.0× faster", "1.02× slower", "2.0× slower"]);
  assertEquals(compare("µs"), ["2.0× less", "1.02× more", "2.0× more"]);
  assertEquals(compare("MB"), ["2.0× smaller", "1.02× larger", "2.0× larger"]);
});

Deno.test("a ratio is given as its range over the rounds", () => {
  const compare = (...drafty: number[]) =>
    describeRatios(
      findRatios({ name: "", unit: "/s", runs: { drafty, etcd: [100, 200, 100] } }, "etcd"),
      "/s",
    );
  assertEquals(compare(140, 284, 138), "1.4× faster");
  assertEquals(compare(50, 160, 60), "1.3–2.0× slower");
  assertEquals(compare(102, 340, 120), "1.02–1.7× faster");
  assertEquals(compare(90, 280, 100), "1.1× slower to 1.4× faster");
  assertEquals(compare(300, 640, 310), "3.0–3.2× faster");
  assertEquals(compare(100, 200, 100), "1.00×");
  assertEquals(compare(400, 600), "2.0–6.0× faster"); // a round has failed
  assertEquals(describeRatios([0.5, 3], "ms"), "3.0× slower to 2.0× faster");
});

Deno.test("the published results have both sides of every row that the pages show", () => {
  const results: Results = JSON.parse(published);
  const missing = Object.values(SELECTIONS).flat().filter(([, , [part, name, peer = "etcd"]]) => {
    const runs = findRow(results, part, name)?.runs;
    return !runs?.drafty?.length || !runs[peer]?.length;
  });
  assertEquals(missing.map(([, , [part, name]]) => `${part}: ${name}`), []);
});

Deno.test({
  name: `the published figures match the benchmark results${canRead ? "" : " (needs --allow-read)"}`,
  ignore: !canRead,
  fn() {
    const read = (path: string) => Deno.readTextFileSync(new URL(`../../${path}`, import.meta.url));
    // deno fmt wraps lines and pads tables.
    const words = (text: string) => text.replace(/-+/g, "-").trim().split(/\s+/);
    for (const [path, text] of Object.entries(renderFiles(addTargets(JSON.parse(published)), read))) {
      assertEquals(words(read(path)), words(text), `${path} is out of date; run deno task bench --render`);
      if (path.startsWith("bench/") || !path.endsWith(".md")) continue;
      const prose = text.replace(/<!-- bench:.*?<!-- \/bench -->/gs, "");
      assertEquals(prose.match(/[\d.]+×/g), null, `${path} has a ratio that is not generated`);
    }
  },
});
