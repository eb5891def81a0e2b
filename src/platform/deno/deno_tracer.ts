/**
 * Deno's OpenTelemetry. Its own environment variables switch it on (`OTEL_DENO=true`), and say where the traces go.
 *
 * @module
 */
import type { TraceParent } from "../../../packraft/mod.ts";
import type { Span, Tracer } from "../../observability/metrics/mod.ts";

/** The part that is used here of what all libraries for OpenTelemetry in JavaScript have. */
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

/** Under this key a context has the span that is the parent. */
const SPAN_KEY = Symbol.for("OpenTelemetry Context Key SPAN");
const IS_SAMPLED = 1;

/** Undefined unless the environment has switched it on. */
export function denoTracer(): Tracer | undefined {
  const provider: TracerProvider = Deno.telemetry.tracerProvider;
  const tracer = provider.getTracer("drafty");
  const begin = (name: string, attributes: object, parent?: TraceParent): Span => {
    const span = tracer.startSpan(name, { attributes }, parent && contextOf(parent));
    const { traceId, spanId } = span.spanContext();
    return { traceId, spanId, end: () => span.end() };
  };
  try {
    begin("drafty starts", {}).end();
    return { begin };
  } catch {
    return undefined; // no question tells whether it is on, but an attempt does
  }
}

function contextOf({ traceId, spanId }: TraceParent): Context {
  const parent = {
    spanContext: () => ({ traceId, spanId, traceFlags: IS_SAMPLED, isRemote: true }),
  };
  return { getValue: (key) => key === SPAN_KEY ? parent : undefined };
}
