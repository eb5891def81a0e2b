/** Runs the recipe "Tracing a job" of docs/guides/recipes.md with OpenTelemetry's SDK. */
import GUIDE from "../../docs/guides/recipes.md" with { type: "text" };
import { buildNpmPackage } from "../../tools/npm_package.ts";
import { installNpmClient, run } from "../support/api/kv_clients.ts";
import { withCluster } from "../support/processes/cluster.ts";
import { readCodeBlocks } from "../support/processes/sandbox.ts";
import { programProblem, testOnProcesses } from "../support/registration.ts";

const SDK = ["context-async-hooks", "core", "sdk-trace"].map((name) => `@opentelemetry/${name}@3.2.0`);
const PROGRAM = `
  import assert from "node:assert/strict";
  import { context, propagation, SpanStatusCode, trace } from "@opentelemetry/api";
  import { AsyncLocalStorageContextManager } from "@opentelemetry/context-async-hooks";
  import { W3CTraceContextPropagator } from "@opentelemetry/core";
  import { InMemorySpanExporter, SimpleSpanProcessor, TracerProvider } from "@opentelemetry/sdk-trace";
  import { connect } from "./drafty/src/client/public.js";
  import { enqueueTraced, listenTraced } from "./recipe.mjs";

  const exporter = new InMemorySpanExporter();
  trace.setGlobalTracerProvider(new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] }));
  context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());
  propagation.setGlobalPropagator(new W3CTraceContextPropagator());
  await using client = await connect(process.argv[2], { timeoutMs: 60_000 });
  const queue = client.queue("mail");
  void listenTraced(queue, async (name, { attempt }) => {
    await client.get(name);
    if (attempt === 1) throw new Error("planned failure");
    return trace.getActiveSpan().spanContext().traceId;
  }, { onError() {} });

  await Promise.all(["a", "b"].map((key) =>
    trace.getTracer("app").startActiveSpan("request", async (request) => {
      const { traceId, spanId } = request.spanContext();
      await enqueueTraced(queue, key, { outcome: { key, ttlMs: 60_000 } });
      assert.equal((await client.waitForOutcome(key)).result, traceId);
      const attempts = exporter.getFinishedSpans().filter((span) => span.parentSpanContext?.spanId === spanId);
      assert.deepEqual(attempts.map(({ status }) => status.code), [SpanStatusCode.ERROR, SpanStatusCode.UNSET]);
    })
  ));`;

testOnProcesses("each attempt of a job continues the trace of its request", async () => {
  await withCluster({ nodeCount: 1 }, async ({ directory, servers: [server] }) => {
    const [api] = /@opentelemetry\/api@[\d.]+/.exec(GUIDE)!;
    const folder = await installNpmClient(`${directory}/app`, api, ...SDK);
    await buildNpmPackage(`${folder}/drafty`);
    Deno.writeTextFileSync(
      `${folder}/recipe.mjs`,
      readCodeBlocks("guides/recipes", "Tracing a job", "js")[0]!,
    );
    Deno.writeTextFileSync(`${folder}/app.mjs`, PROGRAM);
    await run("node", [`${folder}/app.mjs`, `${server!.host}:${server!.port}`]);
  });
}, programProblem("node", "npm"));
