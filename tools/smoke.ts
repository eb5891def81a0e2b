/**
 * `deno run -A tools/smoke.ts PROGRAM`: checks that an executable is a working drafty. It tests the version, a node, put and get,
 * Deno KV, the dashboard and the playground.
 *
 * @module
 */
import { resolve } from "node:path";
import { freePorts } from "../src/runtime/deno/net/free_ports.ts";
import { VERSION } from "../src/version.ts";

const TIMEOUT_MS = 90_000;
let step = "--version";

function requireText(actual: string, expected: string): void {
  if (actual.includes(expected)) return;
  throw new Error(`expected ${JSON.stringify(expected)}, got ${JSON.stringify(actual.slice(0, 200))}`);
}

async function checkHttp(url: string): Promise<void> {
  step = "Deno KV";
  Deno.env.set("DENO_KV_ACCESS_TOKEN", "any");
  using kv = await Deno.openKv(url);
  await kv.set(["smoke"], "stored");
  requireText(`${(await kv.get(["smoke"])).value}`, "stored");
  step = "the dashboard";
  const load = async (path: string) => (await fetch(url + path, { headers: { accept: "text/html" } })).text();
  requireText(await load("/"), "<title>drafty");
  requireText(await load("/dashboard/main.js"), "import ");
}

async function smokeTest(program: string, cwd: string, children: Deno.ChildProcess[]): Promise<void> {
  // DRAFTY_ variables could point the commands at a real cluster.
  const env = Object.fromEntries(
    Object.entries(Deno.env.toObject()).filter(([name]) => !name.startsWith("DRAFTY_")),
  );
  const spawn = (...args: string[]) => {
    const options = {
      args,
      cwd,
      env,
      clearEnv: true,
      stdin: "null",
      stdout: "piped",
      stderr: "piped",
    } as const;
    const child = new Deno.Command(program, options).spawn();
    children.push(child);
    return child;
  };
  const run = async (...args: string[]) => {
    const { stdout, stderr } = await spawn(...args).output();
    return await new Blob([stdout, stderr]).text();
  };
  requireText(await run("--version"), `drafty ${VERSION}\n`);

  step = "the playground";
  requireText(await run("playground", "--out", "playground"), "Wrote");
  const worker = await Deno.readTextFile(`${cwd}/playground/worker.js`);
  requireText(worker, "postMessage");
  requireText(worker, "export const PAPER_RULES"); // the source that it displays

  step = "starting a node";
  const [peer, client, http] = freePorts("127.0.0.1", 3);
  await Deno.writeTextFile(
    `${cwd}/cluster.toml`,
    `[[nodes]]\nid = 1\nhost = "127.0.0.1"\npeer_port = ${peer}\nclient_port = ${client}\nhttp_port = ${http}\n`,
  );
  const node = spawn("serve", "--node", "1", "--log", "text");
  const log = new Response(node.stderr).text();
  const readyLine = await node.stdout.getReader().read();
  if (readyLine.done) throw new Error(`it exited: ${(await log).trim().split("\n").at(-1)}`);

  step = "put and get";
  requireText(await run("put", "smoke", "stored", "--timeout", "30s"), "OK");
  requireText(await run("get", "smoke", "--timeout", "30s"), "stored");
  await checkHttp(`http://127.0.0.1:${http}`);

  step = "stopping the node";
  node.kill("SIGTERM");
  const { code } = await node.status;
  if (code !== 0) throw new Error(`exit code ${code}`);
}

if (import.meta.main) {
  const program = resolve(Deno.args[0] ?? "drafty");
  const folder = await Deno.makeTempDir({ prefix: "drafty-smoke-" });
  const children: Deno.ChildProcess[] = [];
  Deno.env.set("NO_PROXY", "127.0.0.1");
  try {
    await new Promise((resolve, reject) => {
      setTimeout(() => reject(new Error(`timed out after ${TIMEOUT_MS} ms`)), TIMEOUT_MS);
      smokeTest(program, folder, children).then(resolve, reject);
    });
    console.log(`${program}: smoke test passed`);
  } catch (error) {
    console.error(`smoke test failed at ${step}: ${error instanceof Error ? error.message : error}`);
    Deno.exitCode = 1;
  }
  await Promise.allSettled(children.map(async (child) => {
    child.kill("SIGKILL");
    await child.status;
  }));
  await Deno.remove(folder, { recursive: true });
  Deno.exit();
}
