/** Commands whose `--node` is down, while the cluster works. */
import { assertEquals, assertMatch } from "@std/assert";
import { formatNodeTables } from "../../../../src/cli/commands/demo/local_addresses.ts";
import { failureText, runWith, withoutWaitNotices } from "../../../support/cli/capture.ts";
import { HttpCluster } from "../../../support/api/http_node.ts";
import { slowTest } from "../../../support/slow.ts";

const NAMES_NODE =
  /cannot reach node 1 at 127\.0\.0\.1:\d+ \(connection refused\), and no other node was tried/;

slowTest("--node falls back to the others, unless the command is about that node", async () => {
  await using cluster = new HttpCluster(3);
  await cluster.startAll();
  await cluster.untilReady();
  const config = `${cluster.directory}/cluster.toml`;
  const settings = '[cluster]\nid = "local"\nread_from = "any"\n';
  Deno.writeTextFileSync(config, settings + formatNodeTables(cluster.config.nodes));
  const run = (line: string, input = "") => {
    const stream = () => ReadableStream.from([new TextEncoder().encode(input)]);
    return runWith({ stream }, ...line.split(" "), "--config", config);
  };
  const countReads = async () =>
    Number(/_seconds_count\{kind="read"\} (\d+)/.exec((await cluster.get(1, "/metrics")).text)?.[1]);

  // While it is up, it serves the reads that any node could.
  assertEquals((await run("put colour green --timeout 1m")).exitCode, 0);
  for (let count = 0; count < 8; count++) {
    assertEquals((await run("get colour --node 1 --timeout 1m")).out, "green\n");
  }
  assertEquals(await countReads(), 8);

  await cluster.stop(1);
  for (const line of ["client 1 putrnd", "get colour --node 1"]) {
    const { exitCode, err } = await run(`${line} --timeout 1m`);
    assertEquals(exitCode, 0, err);
  }
  for (const line of ["get colour --stale --node 1", "ping 1", "snapshot --node 1", "status --node 1"]) {
    const { exitCode, err } = await run(`${line} --timeout 300ms`);
    assertEquals(exitCode, 8, line);
    assertMatch(err, NAMES_NODE);
  }

  const atPrompt = (line: string) => run("client 1 --timeout 1m", `${line}\n`);
  const table = (await atPrompt("status")).out;
  assertEquals(table.match(/^ +\d(?= )/gm)?.map(Number), [1, 2, 3], table);
  assertMatch(failureText(await atPrompt("get colour --stale --timeout 300ms"), 8), NAMES_NODE);
  assertMatch(withoutWaitNotices((await run("client 1 --timeout 300ms", "ping\n")).err), NAMES_NODE);
});
