/** Runs the recipe "Tracing a job" of docs/guides/recipes.md with OpenTelemetry's SDK. */
import { createBundle } from "../../tools/build.ts";
import { installNpmClient, run } from "../support/api/kv_clients.ts";
import { withCluster } from "../support/processes/cluster.ts";
import { readCodeBlocks } from "../support/processes/sandbox.ts";
import { programProblem, testOnProcesses } from "../support/registration.ts";

/** The oldest SDK that the guide names, and the latest. Each installs its own version of the API. */
const SDKS = [
  { version: "2.0.0", name: "sdk-trace-base", provider: "BasicTracerProvider", processorArgs: "exporter" },
  { version: "3.2.0", name: "sdk-trace", provider: "TracerProvider", processorArgs: "{ exporter }" },
] as const;

/** The SDK starts after the recipe's import. As CommonJS, it can have another instance of the API than that. */
const formatProgram = ({ name, provider, processorArgs }: typeof SDKS[number]) => `
  import assert from "node:assert/strict";
  import { createRequire } from "node:module";
  import { enqueueTraced, listenTraced } from "./recipe.mjs";

  const require = createRequire(import.meta.url);
  const { context, propagation, SpanStatusCode, trace } = require("@opentelemetry/api");
  const { AsyncLocalStorageContextManager } = require("@opentelemetry/context-async-hooks");
  const { W3CTraceContextPropagator } = require("@opentelemetry/core");
  const { InMemorySpanExporter, SimpleSpanProcessor, ${provider} } = require("@opentelemetry/${name}");
  const { connect } = require("../drafty.cjs");
  const exporter = new InMemorySpanExporter();
  trace.setGlobalTracerProvider(new ${provider}({ spanProcessors: [new SimpleSpanProcessor(${processorArgs})] }));
  context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());
  propagation.setGlobalPropagator(new W3CTraceContextPropagator());
  await using client = await connect(process.argv[2], { timeoutMs: 60_000 });
  const queue = client.queue("${name}");
  void listenTraced(queue, async (name, { attempt }) => {
    await client.get(name);
    if (attempt === 1) throw new Error("planned failure");
    return trace.getActiveSpan().spanContext().traceId;
  }, { onError() {} });

  await Promise.all(["${name}/a", "${name}/b"].map((key) =>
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
    const client = await createBundle(import.meta.resolve("../../src/client/public.ts"), "--format=cjs");
    Deno.writeTextFileSync(`${directory}/drafty.cjs`, client);
    const [recipe] = readCodeBlocks("guides/recipes", "Tracing a job", "js");
    for (const sdk of SDKS) {
      const names = ["context-async-hooks", "core", sdk.name];
      const packages = names.map((name) => `@opentelemetry/${name}@${sdk.version}`);
      const folder = await installNpmClient(`${directory}/${sdk.name}`, ...packages);
      Deno.writeTextFileSync(`${folder}/recipe.mjs`, recipe!);
      Deno.writeTextFileSync(`${folder}/app.mjs`, formatProgram(sdk));
      await run("node", [`${folder}/app.mjs`, `${server!.host}:${server!.port}`]);
    }
  });
}, programProblem("node", "npm"));
