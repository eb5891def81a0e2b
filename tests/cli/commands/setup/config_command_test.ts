import { assertEquals } from "@std/assert";
import { loadClusterConfig, readSetting, SETTING_NAMES } from "../../../../src/config/mod.ts";
import { goldenFile } from "../../../support/golden.ts";
import { failureText, permitted, run, successText } from "../../../support/cli/capture.ts";
import expected from "./testdata/config_command.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);
const { isAllowed, named } = await permitted("read", "write", "env");

const FILE = `nodes = [{ id = 1, host = "a", peer_port = 1, client_port = 2 }]
cluster = { id = "file", heartbeat_ms = 10, linger_ms = 1 }
access.tokens = "tokens.toml"
tls = { ca = "/ca.pem", cert = "tls/{node}.pem", key = "tls/{node}.key" }`;

/** Runs `body` with these variables, and with DRAFTY_CONFIG naming a file in `directory`. */
function configTest(
  name: string,
  variables: Record<string, string>,
  body: (directory: string) => Promise<void>,
) {
  Deno.test(named(name), { ignore: !isAllowed }, async () => {
    using cleanup = new DisposableStack();
    const directory = cleanup.adopt(
      Deno.makeTempDirSync(),
      (path) => Deno.removeSync(path, { recursive: true }),
    );
    Deno.writeTextFileSync(`${directory}/c.toml`, FILE);
    for (const [variable, value] of Object.entries({ DRAFTY_CONFIG: `${directory}/c.toml`, ...variables })) {
      Deno.env.set(variable, value);
      cleanup.defer(() => Deno.env.delete(variable));
    }
    await body(directory);
  });
}

async function show(...args: string[]): Promise<Record<string, unknown[]>> {
  const rows: Record<string, unknown>[] = JSON.parse(successText(await run("config", "--json", ...args)));
  return Object.fromEntries(rows.map(({ name, value, source }) => [name, [value, source]]));
}

configTest("flags override variables, which override the file", {
  DRAFTY_CLUSTER_ID: "007",
  DRAFTY_CLUSTER_HEARTBEAT_MS: "20",
  DRAFTY_DATA: "variable",
}, async (directory) => {
  const shown = await show("--set", "cluster.heartbeat_ms=40", "--set", "storage.directory=flag");
  assertEquals(shown["cluster.election_timeout_ms"], [[100, 120], "default"]);
  assertEquals(shown["cluster.linger_ms"], [1, `${directory}/c.toml`]);
  assertEquals(shown["cluster.id"], ["007", "DRAFTY_CLUSTER_ID"]);
  assertEquals(shown["cluster.heartbeat_ms"], [40, "--set"]);
  assertEquals(shown["storage.directory"], ["flag", "--set"]);
});

configTest(
  "only the file's relative paths resolve against the file",
  { DRAFTY_TLS_KEY: "k" },
  async (directory) => {
    const shown = await show();
    assertEquals(
      ["storage.directory", "access.tokens", "tls.cert", "tls.ca", "tls.key"].map((name) => shown[name]?.[0]),
      [`${directory}/data`, `${directory}/tokens.toml`, `${directory}/tls/{node}.pem`, "/ca.pem", "k"],
    );
  },
);

configTest("every setting with a fixed default has a value", {}, (directory) => {
  const config = loadClusterConfig(`${directory}/c.toml`);
  golden("unset", SETTING_NAMES.filter((name) => readSetting(config, name) === undefined).join("\n"));
  return Promise.resolve();
});

configTest("variables supply the node list and a pod's node ID", {
  DRAFTY_NODES: "a, b:1:2,7=[::1]:1:2:3",
  DRAFTY_NODE: "my-drafty-0",
}, async () => {
  const { node, nodes } = await show();
  assertEquals(node, [1, "DRAFTY_NODE"]);
  assertEquals(nodes, ["1=a:8001:9001:9101,2=b:1:2,7=[::1]:1:2:3", "DRAFTY_NODES"]);
  assertEquals((await show("--node", "7")).node, [7, "--node"]);
});

configTest("an error names the variable or flag at fault", { DRAFTY_CLUSTER_LINGER_MS: "3s" }, async () => {
  const valid = ["config", "--set", "cluster.linger_ms=0"];
  golden("bad-variable", failureText(await run("config"), 3));
  golden("unknown-setting", failureText(await run("config", "--set", "linger=1"), 2));
  golden("bad-node-list", failureText(await run(...valid, "--nodes", "a:1"), 3));
  golden("duplicate-node", failureText(await run(...valid, "--nodes", "a,a"), 3));
});

configTest("a private key in place of its path is not printed", {}, async () => {
  const pem = "-----BEGIN PRIVATE KEY-----\nMC4CAQAwBQYDK2Vw\n-----END PRIVATE KEY-----";
  golden("pasted-key", failureText(await run("config", "--set", `tls.key=${pem}`), 3));
});
