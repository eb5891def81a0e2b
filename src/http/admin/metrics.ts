/**
 * `/metrics` serves the node's metrics in Prometheus format. `/recent` serves the last ten minutes as JSON.
 *
 * @module
 */
import { toJsonValue } from "../../diagnostics/mod.ts";
import {
  counter,
  counterByLabel,
  type Family,
  formatMetrics,
  gauge,
  Histogram,
  histogram,
  LabeledCounter,
  type ListenerCounts,
  listenerFamilies,
  memoryFamilies,
  METRICS_CONTENT_TYPE,
  type MetricsProvider,
  type PoolReport,
} from "../../observability/metrics/mod.ts";
import { type RequestContext, type Route } from "../route.ts";

/** Metrics of a node that may run in another thread. */
export interface MetricsSource {
  /** Families are preformatted as text because a histogram would lose its buckets in a structured clone. */
  metrics(): Promise<
    {
      readonly text: string;
      readonly ports: ReturnType<MetricsProvider["listeners"]>;
      readonly memory: readonly PoolReport[];
    }
  >;
  recent(): Promise<MetricsProvider["recent"]>;
}

/** Latency and status codes of KV Connect and JSON API responses. */
export class DatabaseMetrics {
  readonly #durations = new Histogram();
  readonly #statuses = new LabeledCounter();

  record(durationMs: number, status: number): void {
    this.#durations.add(durationMs);
    this.#statuses.add(`${status}`);
  }

  families(): readonly Family[] {
    return [
      histogram(
        "drafty_http_request_duration_seconds",
        "KV Connect and JSON API request latency, up to the start of the response.",
        this.#durations,
      ),
      counterByLabel(
        "drafty_http_responses_total",
        "KV Connect and JSON API responses by HTTP status code.",
        "code",
        this.#statuses,
      ),
    ];
  }
}

/**
 * @param http connection counts of the HTTP port
 * @param memory memory pools of the HTTP port and the KV Connect gateway
 */
export function metricsRoutes(
  node: MetricsSource,
  databases: DatabaseMetrics,
  http: () => ListenerCounts | undefined,
  memory: () => readonly PoolReport[],
  isUnscoped: (context: RequestContext) => boolean,
): readonly Route[] {
  return [
    {
      path: "/metrics",
      method: "GET",
      role: "read",
      async handle(context) {
        const metrics = await node.metrics();
        const own = http();
        const families = [
          ...listenerFamilies({ ...metrics.ports, ...(own && { http: own }) }),
          ...memoryFamilies([...metrics.memory, ...memory()]),
          ...databases.families(),
          ...await processFamilies(),
        ];
        // A scoped token must not learn which other databases and queues exist.
        const text = isUnscoped(context)
          ? metrics.text
          : metrics.text.replaceAll(/\ndrafty_queue_[^\n]*/g, "");
        return new Response(text + formatMetrics(families), {
          headers: { "content-type": METRICS_CONTENT_TYPE, "cache-control": "no-store" },
        });
      },
    },
    {
      path: "/recent",
      method: "GET",
      role: "read",
      async handle() {
        return Response.json(toJsonValue(await node.recent()), { headers: { "cache-control": "no-store" } });
      },
    },
  ];
}

/** The standard Prometheus process metrics. */
async function processFamilies(): Promise<Family[]> {
  // Imported lazily to keep CLI startup fast.
  const { default: process } = await import("node:process");
  const { user, system } = process.cpuUsage();
  return [
    counter(
      "process_cpu_seconds_total",
      "Total user and system CPU time in seconds.",
      (user + system) / 1_000_000,
    ),
    gauge("process_resident_memory_bytes", "Resident memory size in bytes.", Deno.memoryUsage().rss),
    gauge(
      "process_start_time_seconds",
      "Start time of the process since the Unix epoch in seconds.",
      performance.timeOrigin / 1_000,
    ),
  ];
}
