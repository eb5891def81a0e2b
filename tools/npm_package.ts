/**
 * `deno task npm`: builds the client library as an npm package in `build/npm`. Publish it with `npm publish
 * ./build/npm`; without the `./`, npm reads the path as a GitHub repository.
 *
 * Deno emits the JavaScript and declarations, so the output depends only on the pinned Deno version.
 *
 * @module
 */
import { VERSION } from "../src/version.ts";

const ROOT = new URL("../", import.meta.url);
/** The client and its dependencies. */
const FOLDERS = ["src/client", "src/encodings", "packraft"] as const;
const WORKAROUNDS = "src/platform/deno/workarounds/node_sockets.ts";
const ENTRIES = {
  ".": "src/client/public",
  "./client": "src/client/public",
  "./packraft": "packraft/mod",
} as const;

if (import.meta.main) {
  const output = Deno.args[0] ?? "build/npm";
  await buildNpmPackage(output);
  console.log(`${output}: @drafty/drafty ${VERSION}; inspect it with "npm pack --dry-run ./${output}"`);
}

/** Builds the package, replacing `output`. */
export async function buildNpmPackage(output: string): Promise<void> {
  await Deno.remove(output, { recursive: true }).catch((error) => {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
  });
  await Deno.mkdir(output, { recursive: true });
  const folder = await Deno.realPath(output);
  const sources = [...FOLDERS.flatMap(findSources), WORKAROUNDS];
  await transpile(sources, folder);
  for (const source of sources) {
    for (const extension of [".js", ".d.ts"]) {
      const path = source.replace(/\.ts$/, extension);
      const text = await Deno.readTextFile(`${folder}/${path}`);
      await Deno.writeTextFile(`${folder}/${path}`, rewriteForNpm(path, text));
    }
  }
  await Deno.writeTextFile(`${folder}/package.json`, JSON.stringify(manifest(), null, 2) + "\n");
  // The other documents are not in the package, so links to them would lead nowhere.
  const readme = (await Deno.readTextFile(new URL("docs/guides/client.md", ROOT)))
    .replaceAll(/\[([^\]]+)\]\((?!https:|#)([^)]+)\)/g, (_, label, target) => {
      const path = new URL(target, "file:///docs/guides/").pathname.slice(1);
      return `${label} (\`${path}\` in the drafty repository)`;
    });
  await Deno.writeTextFile(`${folder}/README.md`, readme);
  await Deno.copyFile(new URL("LICENSE", ROOT), `${folder}/LICENSE`);
}

function findSources(folder: string): string[] {
  return [...Deno.readDirSync(new URL(folder, ROOT))].flatMap(({ name, isDirectory }) => {
    if (isDirectory) return findSources(`${folder}/${name}`);
    return name.endsWith(".ts") ? [`${folder}/${name}`] : [];
  }).sort();
}

async function transpile(sources: readonly string[], folder: string): Promise<void> {
  const { success, stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["transpile", "--quiet", "--declaration", "--outdir", folder, ...sources],
    cwd: ROOT,
    stdout: "null",
    stderr: "piped",
    env: { NO_COLOR: "1" },
  }).output();
  if (!success) throw new Error(`deno transpile failed: ${new TextDecoder().decode(stderr)}`);
}

/** Rewrites imports to `.js` and removes absolute build paths. `path` is relative to the package root. */
function rewriteForNpm(path: string, text: string): string {
  const toRoot = "../".repeat(path.split("/").length - 1);
  // Without the reference, the declarations fail to compile in projects whose `lib` is es2022.
  const needsLib = path.endsWith(".d.ts") && /Disposable|Symbol\.(async)?[dD]ispose/.test(text);
  return (needsLib ? '/// <reference lib="esnext.disposable" />\n' : "") + text
    .replace(/^\/\/\/ <amd-module .*\n/m, "")
    .replaceAll(`import("${ROOT.href}`, `import("${toRoot}`)
    .replace(/((?:from|import)\s*\(?\s*"\.[^"]*)\.ts"/g, '$1.js"');
}

function manifest() {
  const exports = Object.fromEntries(
    Object.entries(ENTRIES).map(([name, path]) => [
      name,
      { types: `./${path}.d.ts`, default: `./${path}.js` },
    ]),
  );
  return {
    name: "@drafty/drafty",
    version: VERSION,
    description: "Client for drafty, a replicated key-value store built on Raft",
    keywords: ["raft", "key-value", "consensus", "client"],
    license: "MIT",
    type: "module",
    sideEffects: false,
    exports,
    engines: { node: ">=20.3" },
    publishConfig: { access: "public" },
  };
}
