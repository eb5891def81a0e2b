/**
 * The playground's files: the page, and the worker that runs the simulator. A build embeds them, and a source
 * checkout collects them on demand, so that no other command loads anything from `sim/`.
 *
 * @module
 */
import { UsageError } from "../../errors.ts";

/**
 * The playground's files as gzipped JSON in base64. In the source this is a placeholder, which
 * {@linkcode embedPlayground} replaces in a build. Compression keeps the program, which every node loads,
 * small.
 */
const GZIP_BASE64 = "<playground files>";

/** Returns the text of each file by name. */
export async function loadPlayground(): Promise<Record<string, string>> {
  if (GZIP_BASE64.startsWith("<")) return { ...await readPage(), "worker.js": await bundleWorker() };
  const compressed = new Blob([Uint8Array.fromBase64(GZIP_BASE64)]).stream();
  return await new Response(compressed.pipeThrough(new DecompressionStream("gzip"))).json();
}

/**
 * Returns the text of a bundled program with the playground's files embedded. A program that does not include
 * this module is returned unchanged.
 */
export async function embedPlayground(program: string): Promise<string> {
  if (!program.includes(GZIP_BASE64)) return program;
  const json = new Blob([JSON.stringify(await loadPlayground())]);
  const compressed = json.stream().pipeThrough(new CompressionStream("gzip"));
  return program.replace(GZIP_BASE64, (await new Response(compressed).bytes()).toBase64());
}

async function readPage(): Promise<Record<string, string>> {
  const folder = new URL("../../../../sim/playground/page/", import.meta.url);
  const entries = folder.protocol !== "file:"
    ? []
    : await Array.fromAsync(Deno.readDir(folder)).catch((error) => {
      if (error instanceof Deno.errors.NotFound) return [];
      throw error;
    });
  // The pattern excludes editors' backup files. Sorting makes the build reproducible.
  const names = entries.map(({ name }) => name).filter((name) => /^\w+\.(css|html|js)$/.test(name)).sort();
  if (names.length === 0) {
    throw new UsageError(
      "the JSR package does not include the playground; install @drafty/server, and run npx --no-install drafty playground",
    );
  }
  return Object.fromEntries(names.map((name) => [name, Deno.readTextFileSync(new URL(name, folder))]));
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
