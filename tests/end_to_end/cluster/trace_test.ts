/**
 * Traces a write across the leader and its followers with Deno's built-in OpenTelemetry.
 *
 * @module
 */
import { assertEquals } from "@std/assert";
import { withCluster } from "../../support/processes/cluster.ts";
import { testOnProcesses } from "../../support/registration.ts";
import { eventually } from "../../support/waiting.ts";

interface Span {
  readonly traceId: string;
  readonly spanId: string;
  readonly parentSpanId?: string;
  readonly name: string;
  readonly attributes: readonly { readonly key: string; readonly value: object }[];
}

interface Export {
  readonly resourceSpans: readonly { readonly scopeSpans: readonly { readonly spans: readonly Span[] }[] }[];
}

/** A minimal OTLP trace collector. */
class Collector implements AsyncDisposable {
  readonly spans: Span[] = [];
  readonly #server = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen: () => {} }, async (request) => {
    const text = await request.text();
    if (request.url.endsWith("/v1/traces")) {
      const { resourceSpans } = JSON.parse(text) as Export;
      this.spans.push(
        ...resourceSpans.flatMap(({ scopeSpans }) => scopeSpans.flatMap(({ spans }) => spans)),
      );
    }
    return Response.json({});
  });

  get environment(): Readonly<Record<string, string>> {
    return {
      OTEL_DENO: "true",
      OTEL_EXPORTER_OTLP_PROTOCOL: "http/json",
      OTEL_EXPORTER_OTLP_ENDPOINT: `http://127.0.0.1:${this.#server.addr.port}`,
      OTEL_BSP_SCHEDULE_DELAY: "100",
    };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#server.shutdown();
  }
}

function nodeOf({ attributes }: Span): number {
  const value = attributes.find(({ key }) => key === "drafty.node")?.value ?? {};
  return Number(Object.values(value)[0]); // OTLP keys a value by its type
}

testOnProcesses("a write produces one trace that spans all nodes", async () => {
  await using collector = new Collector();
  const { environment } = collector;
  // The node processes inherit these variables.
  for (const [name, value] of Object.entries(environment)) Deno.env.set(name, value);
  try {
    await withCluster({}, async (cluster) => {
      await cluster.waitForLeader();
      using client = cluster.client();
      await client.put("colour", "green");
      // A slow follower may receive a retransmission and produce two spans.
      const { write, follows } = await eventually(
        "a trace with both followers",
        30_000,
        () =>
          collector.spans.filter(({ name }) => name === "drafty write").map((write) => ({
            write,
            follows: collector.spans.filter(({ name, traceId }) =>
              name === "drafty follow" && traceId === write.traceId
            ),
          })).find(({ follows }) => new Set(follows.map(nodeOf)).size === 2),
      );
      assertEquals(new Set(follows.map(({ parentSpanId }) => parentSpanId)), new Set([write.spanId]));
      assertEquals(new Set([write, ...follows].map(nodeOf)), new Set([1, 2, 3]));
    });
  } finally {
    for (const name of Object.keys(environment)) Deno.env.delete(name);
  }
});
