/**
 * The client library as others get it: from outside the checkout, as an npm package in Node, Bun and Deno, and as its source
 * in Deno.
 *
 * @module
 */
import { fileURLToPath } from "node:url";
import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { freePorts } from "../../src/platform/deno/net/free_ports.ts";
import { makeNpmPackage } from "../../tools/npm_package.ts";
import { type TestCluster, withCluster } from "../chaos/cluster.ts";
import { processProblem, testOnProcesses } from "../chaos/registration.ts";
import { certified, CLUSTER, FOREIGN, HOME, serverOnly } from "../platform/deno/certificates.ts";
import { redact } from "../node/redact.ts";
import { goldenFile } from "../../tools/golden.ts";
import expected from "./testdata/library.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const ROOT = new URL("../../", import.meta.url);
const BUN = "bun@1.4.5";
/** It goes on whatever `checkServerIdentity` says. */
const OLD_BUN = "bun@1.2.0";
/** A package that has to be fetched first may take its time. */
const FETCH_LIMIT_MS = 120_000;

interface Ended {
  readonly code: number;
  readonly out: string;
  readonly err: string;
}

async function run(folder: string, program: string, ...args: string[]): Promise<Ended> {
  const { code, stdout, stderr } = await new Deno.Command(program, {
    args,
    cwd: folder,
    env: { NO_COLOR: "1" },
    signal: AbortSignal.timeout(FETCH_LIMIT_MS),
  }).output();
  const [out, err] = [stdout, stderr].map((bytes) => new TextDecoder().decode(bytes));
  return { code, out: out ?? "", err: err ?? "" };
}

/** Why a program cannot be had here, or undefined. */
async function problemOf(program: string, ...args: string[]): Promise<string | undefined> {
  if (processProblem !== undefined) return processProblem;
  try {
    const { code, err } = await run(".", program, ...args);
    return code === 0 ? undefined : `${[program, ...args].join(" ")} fails: ${err.trim().split("\n")[0]}`;
  } catch (error) {
    return `there is no ${program} here: ${error instanceof Error ? error.message : error}`;
  }
}

const npmProblem = await problemOf("npm", "--version");
const bunProblem = npmProblem ?? await problemOf("npx", "--yes", BUN, "--version");

/** A project far from the checkout. */
interface Project {
  readonly folder: string;
  /** What npm says was packed. */
  readonly files: readonly string[];
}

let installed: Promise<Project> | undefined;

/** A copy of the example project, with the library installed as npm would: made once, for that takes longest. */
function exampleProject(): Promise<Project> {
  return installed ??= installExample();
}

async function installExample(): Promise<Project> {
  const folder = temporaryFolder();
  for (const file of ["package.json", "settings.js"]) {
    await Deno.copyFile(new URL(`examples/javascript/${file}`, ROOT), `${folder}/${file}`);
  }
  await makeNpmPackage(`${folder}/package`);
  const packed = await run(`${folder}/package`, "npm", "pack", "--json", "--pack-destination", folder);
  assertEquals(packed.code, 0, packed.err);
  const [{ filename, files }] = JSON.parse(packed.out) as [{ filename: string; files: { path: string }[] }];
  const flags = ["--offline", "--no-audit", "--no-fund", "--no-package-lock"];
  const { code, err } = await run(folder, "npm", "install", ...flags, `./${filename}`);
  assertEquals(code, 0, err);
  return { folder, files: files.map(({ path }) => path) };
}

function temporaryFolder(): string {
  const folder = Deno.makeTempDirSync({ prefix: "drafty-library-" });
  addEventListener("unload", () => Deno.removeSync(folder, { recursive: true }));
  return folder;
}

function addressOf(cluster: TestCluster): string {
  const [server] = cluster.servers;
  return `${server?.host}:${server?.port}`;
}

testOnProcesses("npm packs modules, their declarations, README and licence, and nothing else", async () => {
  const { folder, files } = await exampleProject();
  const modules = files.filter((path) => path.endsWith(".js"));
  const declarations = modules.map((path) => path.replace(/\.js$/, ".d.ts"));
  const others = ["LICENSE", "README.md", "package.json"];
  assertEquals(files.toSorted(), [...modules, ...declarations, ...others].toSorted());
  for (const path of [...modules, ...declarations]) {
    const text = await Deno.readTextFile(`${folder}/package/${path}`);
    const foreign = [...text.matchAll(/(?:from |import\s*\(?\s*)"([^"]*)"/g)].map(([, target = ""]) => target)
      .filter((target) => !/^\.[^"]*\.js$|^node:(crypto|net|tls|zlib)$|^@drafty\//.test(target));
    assertEquals(foreign, [], path);
  }
  await Deno.writeTextFile(
    `${folder}/typed.ts`,
    `import { Client, Entry } from "@drafty/drafty/client";
       import { MAX_KEY_BYTES } from "@drafty/drafty/packraft";
       export const value = (client: Client): Promise<Entry | undefined> => client.get("k");
       export const wrong: string = MAX_KEY_BYTES;`,
  );
  const { err } = await run(folder, Deno.execPath(), "check", "typed.ts");
  assertStringIncludes(err, "Type 'number' is not assignable to type 'string'");
  assertStringIncludes(err, "typed.ts:4:");
  assertEquals(err.match(/TS\d+/g), ["TS2322"]);
}, npmProblem);

const RUNTIMES: readonly (readonly [string, readonly string[], string | undefined])[] = [
  ["Node", ["node"], npmProblem],
  ["Bun", ["npx", "--yes", BUN], bunProblem],
  ["Deno", [Deno.execPath(), "run", "--no-prompt", "--allow-net"], npmProblem],
];

for (const [runtime, [program = "", ...args], problem] of RUNTIMES) {
  testOnProcesses(`the example project runs outside the checkout in ${runtime}`, async () => {
    const { folder } = await exampleProject();
    await withCluster({ nodeCount: 1 }, async (cluster) => {
      const settings = (...more: string[]) => run(folder, program, ...args, "settings.js", ...more);
      const address = addressOf(cluster);
      const set = await settings(address, "greeting", "good morning");
      assertEquals([set.code, set.err], [0, ""]);
      assertMatch(set.out, /^greeting is set: version [0-9a-f]{20}\n$/);
      assertEquals((await settings(address, "greeting")).out, "good morning\n");
      assertEquals((await settings(address, "colour")).out, "colour is not set\n");
      assertEquals((await settings(address)).out, "greeting = good morning\n");
    });
    const nobody = await run(folder, program, ...args, "settings.js", "127.0.0.1:1"); // port 1 is nobody's
    assertEquals([nobody.code, nobody.out], [1, ""], nobody.err);
    golden("unreachable", nobody.err);
  }, problem);
}

/** Connects to each port, and prints whether the client would send its token there. */
const TRUSTING = `
  import { argv, exit } from "node:process";
  import { tlsPlatform } from "./node_modules/@drafty/drafty/src/client/mod.js";
  setTimeout(() => exit(1), 60000).unref(); // the limit of run() ends npx only
  const platform = tlsPlatform({ ca: ${JSON.stringify(HOME.cert)} }, "${CLUSTER}");
  for (const port of argv.slice(2).map(Number)) {
    const connecting = platform.connect({ host: "localhost", port }, new AbortController().signal);
    console.log(await connecting.then((stream) => (stream.close(), "trusted"), (error) => error.message));
  }
  if ("bun@" + globalThis.Bun?.version === "${OLD_BUN}") exit(0); // it keeps the sockets that it has refused itself`;

async function shakeHandsAt(listener: Deno.TlsListener): Promise<void> {
  for await (const socket of listener) await socket.readable.pipeTo(new WritableStream()).catch(() => {});
}

const oldBunProblem = npmProblem ?? await problemOf("npx", "--yes", OLD_BUN, "--version");
const TLS_RUNTIMES: typeof RUNTIMES = [...RUNTIMES, [OLD_BUN, ["npx", "--yes", OLD_BUN], oldBunProblem]];

for (const [runtime, [program = "", ...args], problem] of TLS_RUNTIMES) {
  testOnProcesses(`with TLS, a client in ${runtime} trusts the nodes of its cluster only`, async () => {
    const node = { cluster: CLUSTER, node: 1 };
    const servers = [
      [await certified(node), "trusted"],
      [await certified({ ...node, cluster: "away" }), "wrong-cluster"],
      [await serverOnly({ cluster: CLUSTER, client: "web" }), "client-certificate"],
      [await certified(node, { authority: FOREIGN }), "untrusted-ca"],
      [await certified(node, { fromDay: -5 }), "expired"],
    ] as const;
    const { folder } = await exampleProject();
    await Deno.writeTextFile(`${folder}/trusting.js`, TRUSTING);
    const listeners = servers.map(([pair]) => Deno.listenTls({ hostname: "127.0.0.1", port: 0, ...pair }));
    const serving = listeners.map(shakeHandsAt);
    const ports = listeners.map(({ addr }) => `${addr.port}`);
    const { code, out, err } = await run(folder, program, ...args, "trusting.js", ...ports);
    for (const listener of listeners) listener.close();
    await Promise.all(serving);
    assertEquals([code, err], [0, ""]);
    // Runtimes report different OpenSSL codes for the same certificate.
    const lines = redact(out, { code: /\b[A-Z]+(_[A-Z]+)+\b/g }).split("\n");
    servers.forEach(([, name], at) => golden(`tls-${name}`, lines[at] ?? ""));
  }, problem);
}

/** What a program prints that uses `client` in Node. It must warn of nothing. */
async function printedInNode(program: string): Promise<string> {
  const { folder } = await exampleProject();
  let printed = "";
  await withCluster({ nodeCount: 1 }, async (cluster) => {
    const whole = `
      import { connect } from "@drafty/drafty/client";
      const client = await connect("${addressOf(cluster)}");
      ${program}
      client.close();`;
    const { code, out, err } = await run(folder, "node", "--expose-gc", "--input-type=module", "-e", whole);
    assertEquals([code, err], [0, ""]);
    printed = out;
  });
  return printed;
}

testOnProcesses("a Buffer as a prefix finds its keys, and stays as it is", async () => {
  const program = `
    for (const key of ["a1", "b1"]) await client.put(key, key);
    const prefix = Buffer.from("a");
    for await (const { text } of client.list({ prefix })) console.log(text);
    console.log(String(prefix));`;
  assertEquals(await printedInNode(program), "a1\na\n");
}, npmProblem);

testOnProcesses("the signal of an elected program is no garbage while it leads", async () => {
  const program = `
    const kept = await new Promise((resolve) => {
      const lead = ({ signal }) => new Promise(() => resolve(new WeakRef(signal)));
      client.elect("boss", lead, { signal: new AbortController().signal, ttlMs: 60000 });
    });
    await client.get("later");
    gc();
    console.log(kept.deref()?.aborted);`;
  assertEquals(await printedInNode(program), "false\n");
}, npmProblem);

testOnProcesses("a client holds many locks without a warning, and loses all when it closes", async () => {
  const program = `
    const locks = await Promise.all(Array.from({ length: 20 }, (_, at) => client.lock("lock " + at)));
    client.close();
    console.log(locks.every(({ signal }) => signal.aborted));`;
  assertEquals(await printedInNode(program), "true\n");
}, npmProblem);

testOnProcesses("values of all kinds are written and read alike in Node, Bun and Deno", async () => {
  const { folder } = await exampleProject();
  const sources = ["tests/end_to_end/any_runtime.ts", "tests/encodings/v8_values.ts"];
  const transpiled = await run(
    fileURLToPath(ROOT),
    Deno.execPath(),
    "transpile",
    "--quiet",
    "--outdir",
    folder,
    ...sources,
  );
  assertEquals(transpiled.code, 0, transpiled.err);
  const program = `${folder}/tests/end_to_end/any_runtime.js`;
  const text = await Deno.readTextFile(program);
  const client = text.replace(/"[^"]*client\/mod.ts"/, '"@drafty/drafty/client"').replace(
    "v8_values.ts",
    "v8_values.js",
  );
  await Deno.writeTextFile(program, client);
  await withCluster({ nodeCount: 1 }, async (cluster) => {
    const written: string[] = [];
    for (const [runtime, [engine = "", ...args]] of [...RUNTIMES, ...RUNTIMES.slice(0, 1)]) {
      const ended = await run(
        folder,
        engine,
        ...args,
        program,
        addressOf(cluster),
        runtime,
        ...written,
      );
      assertEquals([ended.code, ended.err], [0, ""], ended.out);
      assertEquals(ended.out.split("\n").length - 1, 1 + written.length);
      written.push(runtime);
    }
  });
}, bunProblem);

testOnProcesses("the programs in docs/client.md print what they say", async () => {
  const text = await Deno.readTextFile(new URL("docs/client.md", ROOT));
  const [first = "", ...others] = [...text.matchAll(/```js\n([\s\S]*?)```/g)].map(([, program = ""]) =>
    program
  );
  // Each goes on with the client of the first. What they import stands on top.
  const imports = others.join("").match(/^import .*$/gm) ?? [];
  const blocks = others.map((program) => `{\n${program.replace(/^import .*$/gm, "")}}\n`);
  const { folder } = await exampleProject();
  for (const [runtime, [engine = "", ...args]] of RUNTIMES) {
    await withCluster({ nodeCount: 1 }, async (cluster) => {
      const port = addressOf(cluster).split(":")[1] ?? "";
      const program = [...imports, first, ...blocks].join("\n").replace(/\b900\d\b/g, port);
      await Deno.writeTextFile(`${folder}/program.js`, program);
      const said = [...program.matchAll(/console\.log\(.*\); \/\/ (.*)$|^\/\/ (?!…)(.*)$/gm)].map((
        [, a, b],
      ) => `${a ?? b}\n`);
      const ended = await run(folder, engine, ...args, "program.js");
      assertEquals(ended, { code: 0, out: said.join(""), err: "" }, runtime);
    });
  }
}, bunProblem);

testOnProcesses("Deno imports the source from another project, under --allow-net alone", async () => {
  const folder = temporaryFolder();
  const imports = { "@drafty/drafty/client": new URL("src/client/public.ts", ROOT).href };
  await Deno.writeTextFile(`${folder}/deno.json`, JSON.stringify({ imports }));
  await Deno.copyFile(new URL("examples/javascript/settings.js", ROOT), `${folder}/settings.js`);
  await withCluster({ nodeCount: 1 }, async (cluster) => {
    const settings = (...flags: string[]) =>
      run(folder, Deno.execPath(), "run", "--no-prompt", ...flags, "settings.js", addressOf(cluster), "x");
    assertEquals(await settings("--allow-net"), { code: 0, out: "x is not set\n", err: "" });
    const forbidden = await settings();
    assertEquals([forbidden.code, forbidden.out], [1, ""]);
    golden("permission-denied", redact(forbidden.err));
  });
});

testOnProcesses("the example of a node inside a program runs in another project", async () => {
  const folder = temporaryFolder();
  const imports = { "@drafty/drafty": new URL("mod.ts", ROOT).href };
  await Deno.writeTextFile(`${folder}/deno.json`, JSON.stringify({ imports }));
  const [peerPort, clientPort] = freePorts("127.0.0.1", 2);
  const program = await Deno.readTextFile(new URL("examples/embedded/node.ts", ROOT));
  const here = program.replaceAll("8001", `${peerPort}`).replaceAll("9001", `${clientPort}`);
  await Deno.writeTextFile(`${folder}/node.ts`, here);
  const flags = ["--quiet", "--no-prompt", "--allow-net", "--allow-read", "--allow-write"];
  const { code, out, err } = await run(folder, Deno.execPath(), "run", ...flags, "node.ts");
  assertEquals([code, out], [0, "green\n"], err);
});
