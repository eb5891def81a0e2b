/**
 * Renders metrics in the Prometheus text exposition format, version 0.0.4.
 *
 * @module
 */
import type { Family, Labels } from "./families.ts";
import { BOUNDS_MS, type Histogram } from "./histogram.ts";

export const METRICS_CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8";

export function formatMetrics(families: readonly Family[]): string {
  return families.map((family) => {
    const { name, help, type } = family;
    const lines = family.type === "histogram"
      ? family.samples.flatMap(({ labels, histogram }) => histogramLines(name, labels, histogram))
      : family.samples.map(({ labels, value }) => line(name, labels, value));
    return [`# HELP ${name} ${help}`, `# TYPE ${name} ${type}`, ...lines].join("\n") + "\n";
  }).join("");
}

/** Formats the bucket, sum and count lines of one histogram. Prometheus buckets are cumulative. */
function histogramLines(name: string, labels: Labels = {}, { buckets, sumMs }: Histogram): string[] {
  let total = 0;
  const lines = buckets.map((count, at) => {
    total += count;
    const boundMs = BOUNDS_MS[at];
    const le = boundMs === undefined ? "+Inf" : `${boundMs / 1_000}`;
    return line(`${name}_bucket`, { ...labels, le }, total);
  });
  return [...lines, line(`${name}_sum`, labels, sumMs / 1_000), line(`${name}_count`, labels, total)];
}

function line(name: string, labels: Labels = {}, value: number): string {
  const pairs = Object.entries(labels).map(([label, labelValue]) =>
    `${label}="${escapeLabelValue(`${labelValue}`)}"`
  );
  return `${name}${pairs.length === 0 ? "" : `{${pairs.join(",")}}`} ${value}`;
}

function escapeLabelValue(labelValue: string): string {
  return labelValue.replaceAll("\\", "\\\\").replaceAll("\n", "\\n").replaceAll('"', '\\"');
}
