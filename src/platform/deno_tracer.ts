/**
 * Tracing through Deno's built-in OpenTelemetry, enabled by `OTEL_DENO=true` and configured by the `OTEL_*`
 * environment variables.
 *
 * @module
 */
import type { TraceParent } from "../../packraft/mod.ts";
import type { Span, Tracer } from "../observability/metrics/mod.ts";

/** The subset of the OpenTelemetry API used here. */
interface DenoSpan {
  spanContext(): TraceParent;
  end(): void;
}
interface Context {
  getValue(key: symbol): unknown;
}
interface TracerProvider {
  getTracer(name: string): {
    startSpan(name: string, options: { attributes: object }, context?: Context): DenoSpan;
  };
}

/** The context key of the parent span. */
const SPAN_KEY = Symbol.for("OpenTelemetry Context Key SPAN");
const IS_SAMPLED = 1;

/** Returns undefined if tracing is disabled. */
export function createDenoTracer(): Tracer | undefined {
  const provider: TracerProvider = Deno.telemetry.tracerProvider;
  const tracer = provider.getTracer("drafty");
  const begin = (name: string, attributes: object, parent?: TraceParent): Span => {
    const span = tracer.startSpan(name, { attributes }, parent && createContext(parent));
    const { traceId, spanId } = span.spanContext();
    return { traceId, spanId, end: () => span.end() };
  };
  try {
    begin("drafty starts", {}).end();
    return { startSpan: begin };
  } catch {
    return undefined; // starting a span throws if tracing is disabled, and nothing else reveals that
  }
}

function createContext({ traceId, spanId }: TraceParent): Context {
  const parent = {
    spanContext: () => ({ traceId, spanId, traceFlags: IS_SAMPLED, isRemote: true }),
  };
  return { getValue: (key) => key === SPAN_KEY ? parent : undefined };
}
