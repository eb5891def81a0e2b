/**
 * The playground's worker as JavaScript. A source checkout bundles it on demand, and a build embeds it.
 *
 * @module
 */
import { UsageError } from "../../errors.ts";

/** {@linkcode embedWorker} replaces this string. Compression keeps the program, which every node loads, small. */
const GZIP_BASE64 = "<playground worker>";

export async function loadWorker(): Promise<string> {
  if (GZIP_BASE64.startsWith("<")) return await bundleWorker();
  const compressed = new Blob([Uint8Array.fromBase64(GZIP_BASE64)]).stream();
  return await new Response(compressed.pipeThrough(new DecompressionStream("gzip"))).text();
}

/** Embeds the worker in a bundled program, if that includes this module. */
export async function embedWorker(program: string): Promise<string> {
  if (!program.includes(GZIP_BASE64)) return program;
  const compressed = new Blob([await bundleWorker()]).stream().pipeThrough(new CompressionStream("gzip"));
  return program.replace(GZIP_BASE64, (await new Response(compressed).bytes()).toBase64());
}

async function bundleWorker(): Promise<string> {
  const { success, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["bundle", "--quiet", "--platform=browser", "--minify", "sim/playground/worker.ts"],
    cwd: new URL("../../../../", import.meta.url),
    env: { NO_COLOR: "1" },
  }).output();
  if (success) return new TextDecoder().decode(stdout);
  const [reason] = new TextDecoder().decode(stderr).trim().split("\n");
  throw new UsageError(
    `cannot bundle the playground (${reason}); Deno downloads its bundler on first use, so run this once online`,
  );
}
