/**
 * `deno task stress readme`: follows the README of the last commit from top to bottom, as on a new user's laptop.
 * That means an empty home directory whose path has spaces, a clone with Git for Windows' line endings, an HTTP proxy, no
 * root and 256 descriptors, all at once. It downloads Deno and the dependencies, and needs the README's ports.
 *
 * @module
 */
import { createServer } from "node:http";
import { type AddressInfo, connect } from "node:net";
import { fileURLToPath } from "node:url";
import { assert, assertEquals } from "@std/assert";
import { isLoopback } from "../../src/runtime/mod.ts";
import { programProblem } from "../support/registration.ts";

const CHECKOUT = fileURLToPath(new URL("../../", import.meta.url));
const ORDINARY_USER = 4321;
const WAIT_UNTIL_HEALTHY = "./drafty status --wait healthy --timeout 1m";
const IS_ROOT = Deno.uid() === 0;
/** The README's examples that need a program which may be missing. */
const OPTIONAL_PROGRAMS = ["curl", "etcdctl", "python3"];

/** Like a company's proxy, it tunnels to the internet but cannot reach this host. Records attempts to do so. */
async function startProxy(localRequests: string[]): Promise<string> {
  const server = createServer((request, response) => {
    localRequests.push(`${request.method} ${request.url}`);
    response.writeHead(502).end();
  });
  server.on("connect", ({ url }, client) => {
    const { hostname, port } = new URL(`tcp://${url}`);
    const refuse = () => client.end("HTTP/1.1 502 Bad Gateway\r\n\r\n");
    client.on("error", () => {});
    if (hostname === "localhost" || isLoopback(hostname)) {
      localRequests.push(`CONNECT ${url}`);
      return refuse();
    }
    const upstream = connect(Number(port), hostname, () => {
      client.write("HTTP/1.1 200 OK\r\n\r\n");
      client.pipe(upstream).pipe(client);
    });
    upstream.on("error", refuse);
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** Turns the README's code blocks into one script, and adds what its prose tells the reader to do. */
function toScript(readme: string): string {
  const missing = OPTIONAL_PROGRAMS.filter((name) => programProblem(name) !== undefined);
  if (missing.length > 0) console.log(`skipping the examples for ${missing.join(", ")}`);
  const lines = [
    "set -ex",
    "ulimit -n 256", // the hard limit too, or Deno would raise the soft one
    "umask 002",
    "trap 'kill $(jobs -p) 2>/dev/null || true' EXIT",
  ];
  const installation = /^## Install from git.*?(?=^## )/ms.exec(readme)![0];
  for (
    const [, language, code = ""] of readme.replace(installation, "").matchAll(/^```(sh|js)\n(.*?)^```/gms)
  ) {
    if (language === "js") {
      lines.push(`cat >app.mjs <<'END'\n${code}END`, /`(npx [^`]* app\.mjs)`/.exec(readme)![1]!);
      continue;
    }
    for (const line of code.split("\n")) {
      const [startNode, node] = /^\.\/drafty --node (\d)/.exec(line) ?? [];
      if (line === "./drafty client putrnd") {
        lines.push("./drafty member transfer 3; kill $node3; wait $node3");
      }
      if (line.startsWith("rm ")) lines.push("kill $(jobs -p); wait");
      if (startNode !== undefined) lines.push(`${startNode} >node${node}.log 2>&1 & node${node}=$!`);
      else if (!missing.some((name) => line.startsWith(name))) lines.push(line);
      if (node === "3") lines.push(WAIT_UNTIL_HEALTHY);
      if (line === "./drafty status") lines.push("./drafty --node 3 >>node3.log 2>&1 &", WAIT_UNTIL_HEALTHY);
    }
  }
  return [...lines, ...toInstallationScript(installation)].join("\n");
}

/** Installs the clone into an empty project with an empty cache, and repeats the quick start there. */
function toInstallationScript(section: string): string[] {
  const [install = "", start = ""] = /^```sh\n(.*?)^```/ms.exec(section)![1]!.split("\n");
  const drafty = start.replace(" --node 1", "");
  return [
    `url=$(node -p "url.pathToFileURL(process.cwd()).href") app=$PWD/app.mjs`,
    'mkdir ~/shop && cd ~/shop && echo {} >package.json && cp "$app" .',
    `npm_config_cache=~/empty-cache DENO_DIR=~/empty-deno ${install.replace("git+URL", '"git+$url"')}`,
    // npx does not forward signals, so each node gets a process group.
    "set -m",
    "trap 'for job in $(jobs -p); do kill -- -$job; done' EXIT",
    ...[1, 2, 3].map((node) => `${drafty} --node ${node} >node${node}.log 2>&1 &`),
    WAIT_UNTIL_HEALTHY.replace("./drafty", drafty),
    `${drafty} client putrnd`,
    '[ "$(node app.mjs)" = paid ]',
  ];
}

async function run(program: string, args: string[], options: Deno.CommandOptions = {}): Promise<void> {
  const { code } = await new Deno.Command(program, { args, stdin: "null", ...options }).spawn().status;
  assertEquals(code, 0, `${program} failed`);
}

const home = await Deno.makeTempDir({ prefix: "Zoë O'Neil " });
try {
  const clone = `${home}/my project`;
  await run("git", ["clone", "--quiet", "--no-hardlinks", "-c", "core.autocrlf=true", CHECKOUT, clone]);
  if (IS_ROOT) await run("chown", ["-R", `${ORDINARY_USER}:${ORDINARY_USER}`, home]);
  const localRequests: string[] = [];
  const proxy = await startProxy(localRequests);
  const inherited = Object.entries(Deno.env.toObject()).filter(([name]) =>
    !/^(npm_|XDG_|DENO_DIR$)|_proxy$/i.test(name)
  );
  const proxies = ["HTTP_PROXY", "HTTPS_PROXY", "http_proxy", "https_proxy"].map((name) => [name, proxy]);
  const script = toScript(await Deno.readTextFile(`${clone}/README.md`));
  assert(
    script.includes("task demo") && script.includes("task test"),
    "the README's commands were not found",
  );
  await run("bash", ["-c", script], {
    cwd: clone,
    clearEnv: true,
    env: { ...Object.fromEntries([...inherited, ...proxies]), HOME: home },
    ...IS_ROOT && { uid: ORDINARY_USER, gid: ORDINARY_USER },
  });
  assertEquals(localRequests, [], "requests for this host went to the proxy");
  console.log("the README works");
} finally {
  await Deno.remove(home, { recursive: true });
}
Deno.exit();
