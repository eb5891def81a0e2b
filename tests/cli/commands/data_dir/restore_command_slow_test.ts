/** `drafty restore` beside the cluster that its backup came from. */
import { assertEquals, assertGreater, assertMatch } from "@std/assert";
import { existsSync } from "node:fs";
import { formatNodeTables } from "../../../../src/cli/commands/demo/local_addresses.ts";
import { writeTokens } from "../../../support/api/token_files.ts";
import { run } from "../../../support/cli/capture.ts";
import { InProcessCluster } from "../../../support/in_process_cluster.ts";
import { testOnLoopback } from "../../../support/loopback.ts";
import { TlsFiles } from "../../../support/tls_files.ts";

/** The slow heartbeat keeps a busy host from deposing the leader. */
const SETTINGS = `heartbeat_ms = 1000
[access]
tokens = "{directory}/tokens.toml"
[tls]
ca = "{directory}/tls/ca.pem"
cert = "{directory}/tls/node-{node}.pem"
key = "{directory}/tls/node-{node}.key"
`;
const WAY_BACK = /stop all old nodes/;

testOnLoopback("restore refuses beside a node that is or may be of the backup's cluster", async () => {
  await using cluster = new InProcessCluster(2, { settings: SETTINGS });
  const { directory } = cluster;
  const files = new TlsFiles(directory);
  await files.addCa();
  await files.issueNodeCertificates(2);
  await writeTokens(`${directory}/tokens.toml`, [{ name: "admin", role: "admin", token: "secret" }]);
  Deno.writeTextFileSync(`${directory}/token`, "secret");
  Deno.writeTextFileSync(
    `${directory}/cluster.toml`,
    `[cluster]\nid = "local"\n${SETTINGS.replaceAll("{directory}", directory)}${
      formatNodeTables(cluster.config.nodes)
    }`,
  );
  const config = ["--config", `${directory}/cluster.toml`];
  const token = ["--token-file", `${directory}/token`];
  const restore = (target: string, ...flags: string[]) =>
    run("restore", `${directory}/backup`, `${directory}/${target}`, ...flags);
  const assertWarns = async (finding: RegExp, target: string, ...flags: string[]) => {
    const { exitCode, err } = await restore(target, ...flags);
    assertEquals(exitCode, 0, err);
    assertMatch(err, finding);
    assertMatch(err, WAY_BACK);
  };
  const assertRefuses = async (finding: RegExp, ...flags: string[]) => {
    const { exitCode, err } = await restore("running/1", ...flags);
    assertEquals([exitCode, existsSync(`${directory}/running`)], [1, false], err);
    assertMatch(err, finding);
    assertMatch(err, WAY_BACK);
    assertMatch(err, /start it with an empty directory|keep every data directory/);
  };
  await cluster.startAll();
  assertEquals(
    (await run("backup", `${directory}/backup`, ...config, ...token, "--timeout", "1m")).exitCode,
    0,
  );

  await assertRefuses(/is running on nodes? [12]/, ...config, ...token);
  await assertRefuses(/rejects the token/, ...config);
  await assertRefuses(/rejects the token/, ...config, "--token-file", `${directory}/missing`);
  const restoreAnyway = async (target: string) =>
    JSON.parse((await restore(target, ...config, "--ignore-running", "--json")).out).index;
  const firstIndex = await restoreAnyway("first/1");
  await new Promise((resolve) => setTimeout(resolve, 100));
  assertGreater(await restoreAnyway("second/1"), firstIndex + 20_000, "the skip grows with the backup's age");
  await assertWarns(/missing\.toml/, "without-configuration/1", "--config", `${directory}/missing.toml`);

  for (const node of [1, 2]) await cluster.stop(node);
  await assertWarns(/no status from/, "stopped/1", ...config);

  await cluster.start(1, { dataDirectory: `${directory}/stopped/1` });
  await run("status", "--node", "1", "--wait", "leader", ...config, ...token, "--timeout", "1m");
  const again = await restore("again/2", ...config, ...token);
  assertEquals(again.exitCode, 0, again.err);
  assertMatch(again.err, /node 1 already leads another cluster.*start it with an empty directory/);

  await cluster.stop(1);
  await cluster.start(2);
  await assertRefuses(/is running on node 2/, ...config, ...token);
});
