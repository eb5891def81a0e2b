/**
 * `/metrics` gives all figures of a node as Prometheus reads them, and `/recent` the last ten minutes as JSON.
 *
 * @module
 */
import { jsonFrom } from "../../diagnostics/mod.ts";
import {
  counter,
  type DoorCounts,
  familiesOfDoors,
  familiesOfMemory,
  type Family,
  gauge,
  Histogram,
  histogram,
  type NodeFigures,
  type ShareReport,
  Tally,
  tally,
  TEXT_FORMAT,
  textOfFamilies,
} from "../../observability/metrics/mod.ts";
import type { Route } from "../route.ts";

/** The figures of a node, which may run in another thread. */
export interface FigureSource {
  /** The families come as text: a histogram is no plain data, and would lose its buckets on the way. */
  figures(): Promise<
    {
      readonly text: string;
      readonly doors: ReturnType<NodeFigures["doors"]>;
      readonly memory: readonly ShareReport[];
    }
  >;
  recent(): Promise<NodeFigures["recent"]>;
}

/** Counts the answers to clients of Deno KV. */
export class DatabaseMetrics {
  readonly #durations = new Histogram();
  readonly #statuses = new Tally();

  note(tookMs: number, status: number): void {
    this.#durations.add(tookMs);
    this.#statuses.add(`${status}`);
  }

  families(): readonly Family[] {
    return [
      histogram(
        "drafty_http_request_duration_seconds",
        "KV Connect request latency, up to the start of the response.",
        this.#durations,
      ),
      tally(
        "drafty_http_responses_total",
        "KV Connect responses by HTTP status code.",
        "code",
        this.#statuses,
      ),
    ];
  }
}

/**
 * @param http what goes on at the port itself
 * @param memory the shares of memory that the port and its databases have
 */
export function metricsRoutes(
  node: FigureSource,
  databases: DatabaseMetrics,
  http: () => DoorCounts | undefined,
  memory: () => readonly ShareReport[],
): readonly Route[] {
  return [
    {
      path: "/metrics",
      method: "GET",
      audience: "read",
      async answer() {
        const figures = await node.figures();
        const own = http();
        const families = [
          ...familiesOfDoors({ ...figures.doors, ...(own && { http: own }) }),
          ...familiesOfMemory([...figures.memory, ...memory()]),
          ...databases.families(),
          ...await familiesOfProcess(),
        ];
        return new Response(figures.text + textOfFamilies(families), {
          headers: { "content-type": TEXT_FORMAT, "cache-control": "no-store" },
        });
      },
    },
    {
      path: "/recent",
      method: "GET",
      audience: "read",
      async answer() {
        return Response.json(jsonFrom(await node.recent()), { headers: { "cache-control": "no-store" } });
      },
    },
  ];
}

/** The figures that every program with metrics has, by the names that ready-made dashboards know. */
async function familiesOfProcess(): Promise<Family[]> {
  // Loaded when somebody asks: it would make every command start later.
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
