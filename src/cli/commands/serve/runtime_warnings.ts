/**
 * Startup warnings about the process. Unlike `deno run`, a compiled program does not raise its soft open file
 * limit, and ignores DENO_V8_FLAGS and OTEL_DENO.
 *
 * @module
 */
import { IS_WINDOWS } from "../../../platform/operating_system.ts";

/**
 * The lowest open file limit that causes no warning. A lower limit restricts the connections of even the
 * smallest node.
 */
const MIN_DESCRIPTORS = 4_096;

/**
 * Returns startup warnings about a low open file limit and about variables that are ignored. An
 * `openFileLimit` of 0 means unknown. Call this before the node revokes its permissions.
 */
export function findRuntimeWarnings(
  openFileLimit: number,
  isCompiled = Deno.build.standalone,
  v8Flags = isCompiled ? Deno.env.get("DENO_V8_FLAGS") : undefined,
  tracing = isCompiled ? Deno.env.get("OTEL_DENO") : undefined,
): string[] {
  const warnings: string[] = [];
  if (openFileLimit === 0 ? isCompiled && !IS_WINDOWS : openFileLimit < MIN_DESCRIPTORS) {
    warnings.push(
      `the open file limit is ${openFileLimit || "unknown"}, and every connection counts against it; ` +
        `set ulimit -n or LimitNOFILE to at least ${MIN_DESCRIPTORS}`,
    );
  }
  if (v8Flags) {
    warnings.push("a compiled executable ignores DENO_V8_FLAGS; use the npm server package to set V8 flags");
  }
  if (tracing && !/^(false|0)$/i.test(tracing)) {
    warnings.push("a compiled executable ignores OTEL_DENO; use the npm server package for tracing");
  }
  return warnings;
}
