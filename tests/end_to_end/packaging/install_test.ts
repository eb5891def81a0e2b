/** Installs from git as the README and the client guide say. The installation with npm needs its registry. */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { cpSync, existsSync } from "node:fs";
import { dirname } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { allocateAddresses, formatNodeTables } from "../../../src/cli/commands/demo/local_addresses.ts";
import { shellQuoted } from "../../../src/cli/formats/shell_quoting.ts";
import { formatManifest, gitManifest } from "../../../tools/npm_package.ts";
import { PERMISSIONS } from "../../../tools/permissions.ts";
import { processProblem, testOnProcesses } from "../../support/registration.ts";

const ROOT = fileURLToPath(new URL("../../../", import.meta.url));
const TYPESCRIPT = "typescript@7.1.2";
const TEST_CLUSTER = `const { startTestCluster } = require("@drafty/drafty/testing");
startTestCluster().then((cluster) => cluster.close());`;

function readReadme() {
  const text = Deno.readTextFileSync(`${ROOT}README.md`);
  const section = text.split(/^## /m).find((part) => part.startsWith("Install from git"))!;
  const [npm = "", deno = ""] = [section, Deno.readTextFileSync(`${ROOT}docs/guides/client.md`)]
    .map((each) => /```sh\n(.*?)```/s.exec(each)![1]!.trim());
  return { npm: npm.split("\n"), deno, app: /```js\n(.*?)```/s.exec(text)![1]! };
}

/** Returns the standard output of a shell command, which must succeed. */
async function run(cwd: string, script: string, env: Record<string, string> = {}): Promise<string> {
  const { success, stdout, stderr } = await new Deno.Command("sh", { args: ["-c", script], cwd, env })
    .output();
  assert(success, `${script}: ${await new Blob([stdout, stderr]).text()}`);
  return new TextDecoder().decode(stdout);
}

/** Starts a single node in `folder`, and returns it with its client address. */
function startNode(folder: string, program: string, env: Record<string, string> = {}) {
  const addresses = allocateAddresses(1, { hasHttp: true });
  Deno.writeTextFileSync(`${folder}/cluster.toml`, formatNodeTables(addresses));
  const options = { args: ["--node", "1"], cwd: folder, env, stdout: "null", stderr: "null" } as const;
  const child = new Deno.Command(program, { ...options, args: [...options.args] }).spawn();
  return Object.assign(child, { address: addresses[0]! });
}

async function createFolder(cleanup: AsyncDisposableStack): Promise<string> {
  const folder = await Deno.makeTempDir({ prefix: "drafty-install-" });
  cleanup.defer(() => Deno.remove(folder, { recursive: true }));
  return folder;
}

testOnProcesses("package.json is up to date", () => {
  assertEquals(
    Deno.readTextFileSync(`${ROOT}package.json`),
    formatManifest(gitManifest()),
    "run deno task gen package",
  );
  return Promise.resolve();
});

testOnProcesses("an install from git that was not built says what to do", async () => {
  await using cleanup = new AsyncDisposableStack();
  const folder = await createFolder(cleanup);
  const { bin, files } = JSON.parse(Deno.readTextFileSync(`${ROOT}package.json`));
  const installed = `${folder}/node_modules/@drafty/drafty`;
  for (const path of ["package.json", ...files.filter((path: string) => !path.includes("build/"))]) {
    cpSync(ROOT + path, `${installed}/${path}`, { recursive: true });
  }
  const uses = [
    `node -e 'require("@drafty/drafty")'`,
    `node --input-type=module -e 'import { createClient } from "@drafty/drafty/client"'`,
    `${shellQuoted(`${installed}/${bin.drafty}`)} help`,
  ];
  for (const use of uses) {
    assertMatch(await run(folder, `! ${use} 2>&1`), /without its prepare script.*deno task package/);
  }
}, processProblem ?? await run(ROOT, "node --version").then(() => undefined, () => "needs Node"));

testOnProcesses(
  "npm install git+URL gives a project the command, and the client with its types",
  async () => {
    await using cleanup = new AsyncDisposableStack();
    const folder = await createFolder(cleanup);
    // A repository of the working tree, so that uncommitted changes are tested too.
    const files = await run(ROOT, "git ls-files -z --cached --others --exclude-standard");
    for (const file of files.split("\0").filter((file) => file !== "" && existsSync(ROOT + file))) {
      cpSync(ROOT + file, `${folder}/repository/${file}`);
    }
    const commit =
      "git -c user.name=test -c user.email=test@example.com -c commit.gpgsign=false commit -qm test";
    await run(`${folder}/repository`, `git init -q && git add -A && ${commit}`);

    const project = `${folder}/my project`;
    Deno.mkdirSync(project);
    Deno.writeTextFileSync(`${project}/package.json`, "{}");
    const { npm: [install = "", start = ""], app } = readReadme();
    const url = shellQuoted(pathToFileURL(`${folder}/repository`).href);
    await run(project, `${install.replace("URL", url)} ${TYPESCRIPT} --no-audit --no-fund --prefer-offline`);

    // Not through npx, which does not forward signals.
    const { address } = cleanup.use(startNode(project, `${project}/node_modules/.bin/drafty`));
    assertMatch(await run(project, start.replace("--node 1", "client putrnd --timeout 1m")), /^put /);
    Deno.writeTextFileSync(`${project}/app.mjs`, app.replace("9001", `${address.clientPort}`));
    assertEquals(await run(project, "node app.mjs"), "paid\n");
    // The last line does not compile if the client's type is `any`.
    const typed = `${app}\nconst isTyped: 0 extends 1 & typeof client ? false : true = true;`;
    Deno.writeTextFileSync(
      `${project}/typed.mts`,
      typed.replace("queue(", "queue<{ total: bigint }>(").replace(").result)", ").state)"),
    );
    await run(project, "npx --no-install tsc --strict --noEmit --target es2022 --module node16 typed.mts");
    await run(project, `node -e ${shellQuoted(TEST_CLUSTER)}`);
  },
  processProblem ?? await run(ROOT, `git rev-parse HEAD && npm view --fetch-retries=0 ${TYPESCRIPT} version`)
    .then(() => undefined, () => "needs a git clone, and npm with its registry"),
);

testOnProcesses("deno install -g gives a command that works outside the clone", async () => {
  await using cleanup = new AsyncDisposableStack();
  const folder = await createFolder(cleanup);
  const { deno: install } = readReadme();
  assertEquals(install.match(/--allow-[^\s']+/g), [...PERMISSIONS]);
  const env = { DENO_INSTALL_ROOT: folder, PATH: `${dirname(Deno.execPath())}:${Deno.env.get("PATH")}` };
  await run(ROOT, install, env);

  const { address } = cleanup.use(startNode(folder, `${folder}/bin/drafty`, env));
  assertMatch(await run(folder, "bin/drafty client putrnd --timeout 1m", env), /^put /);
  const dashboard = await fetch(`http://127.0.0.1:${address.httpPort}/`, {
    headers: { accept: "text/html" },
  });
  assertMatch(await dashboard.text(), /<html/);
  assertMatch(await run(folder, "bin/drafty demo", env), /^ *drafty --node 1$/m);
});
