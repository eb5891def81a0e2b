/**
 * `deno task npm`: makes the client library as an npm package in `build/npm`, out of the same source that Deno runs.
 * `npm publish ./build/npm` would publish it. Without the dot, npm takes that for a repository on GitHub.
 *
 * Deno itself turns TypeScript into JavaScript and declarations, file by file, so that the version of the one tool that
 * is pinned anyway decides what comes out.
 *
 * @module
 */
import { VERSION } from "../src/version.ts";

const ROOT = new URL("../", import.meta.url);
/** What the package consists of: the client and what it imports. */
const FOLDERS = ["src/client", "src/encodings", "packraft"] as const;
const WORKAROUNDS = "src/platform/deno/workarounds/node_sockets.ts";
const ENTRIES = {
  ".": "src/client/public",
  "./client": "src/client/public",
  "./packraft": "packraft/mod",
} as const;

if (import.meta.main) {
  const output = Deno.args[0] ?? "build/npm";
  await makeNpmPackage(output);
  console.log(`${output}: @drafty/drafty ${VERSION}; look at it with "npm pack --dry-run ./${output}"`);
}

/** Makes the package in `output`, which is replaced. */
export async function makeNpmPackage(output: string): Promise<void> {
  await Deno.remove(output, { recursive: true }).catch((error) => {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
  });
  await Deno.mkdir(output, { recursive: true });
  const folder = await Deno.realPath(output);
  const sources = [...FOLDERS.flatMap(sourcesIn), WORKAROUNDS];
  await transpile(sources, folder);
  for (const source of sources) {
    for (const ending of [".js", ".d.ts"]) {
      const path = source.replace(/\.ts$/, ending);
      const text = await Deno.readTextFile(`${folder}/${path}`);
      await Deno.writeTextFile(`${folder}/${path}`, forNpm(path, text));
    }
  }
  await Deno.writeTextFile(`${folder}/package.json`, JSON.stringify(manifest(), null, 2) + "\n");
  // The other documents are not in the package, so links to them would lead nowhere.
  const readme = (await Deno.readTextFile(new URL("docs/client.md", ROOT)))
    .replaceAll(/\[([^\]]+)\]\((\w+\.md)[^)]*\)/g, "$1 (see `docs/$2` of drafty)");
  await Deno.writeTextFile(`${folder}/README.md`, readme);
  await Deno.copyFile(new URL("LICENSE", ROOT), `${folder}/LICENSE`);
}

function sourcesIn(folder: string): string[] {
  return [...Deno.readDirSync(new URL(folder, ROOT))].flatMap(({ name, isDirectory }) => {
    if (isDirectory) return sourcesIn(`${folder}/${name}`);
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

/** Modules import files that are there, and nobody learns where the package was made. `path` is from its top. */
function forNpm(path: string, text: string): string {
  const toTop = "../".repeat(path.split("/").length - 1);
  // Else a project whose `lib` ends with es2022 finds errors in our declarations.
  const needsLib = path.endsWith(".d.ts") && /Disposable|Symbol\.(async)?[dD]ispose/.test(text);
  return (needsLib ? '/// <reference lib="esnext.disposable" />\n' : "") + text
    .replace(/^\/\/\/ <amd-module .*\n/m, "")
    .replaceAll(`import("${ROOT.href}`, `import("${toTop}`)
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
    description: "Client of drafty, a key-value server that is replicated by Raft",
    keywords: ["raft", "key-value", "consensus", "client"],
    license: "MIT",
    type: "module",
    sideEffects: false,
    exports,
    engines: { node: ">=20.3" },
    publishConfig: { access: "public" },
  };
}
