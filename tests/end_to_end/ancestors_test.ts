/** docs/ancestors.md: each row has something to see, and what it tells to type works on a cluster of three. */
import { assert, assertEquals } from "@std/assert";
import DOCUMENT from "../../docs/ancestors.md" with { type: "text" };
import { freePorts } from "../../src/platform/deno/net/free_ports.ts";
import { clusterToml } from "../../src/cli/commands/demo/local_cluster.ts";
import { testOnProcesses } from "../chaos/registration.ts";
import { DraftyFolder } from "./drafty_folder.ts";

/** They have tests of their own: one takes half a minute, the other runs already. */
const ELSEWHERE = ["drafty demo --classroom", "drafty --node 1 --server-msgs"];

/** What is refused, as it was there. */
const REFUSED = "drafty console --node 1 hello";

/** What is to be typed, row by row. */
const ROWS = DOCUMENT.split("\n")
  .filter((line) => line.startsWith("| ") && !/^\| (there|-)/.test(line))
  .map((line) => line.split(/(?<!\\)\|/).at(-2) ?? "")
  .map((cell) => [...cell.matchAll(/`([^`]+)`/g)].map(([, command = ""]) => command.replaceAll("\\|", "|")));

testOnProcesses("whatever docs/ancestors.md tells to type works", async () => {
  await using folder = new DraftyFolder();
  const ports = freePorts("127.0.0.1", 6);
  Deno.writeTextFileSync(`${folder.path}/cluster.toml`, clusterToml(3, ports));
  const [first = ""] = /^drafty --node 1 .*$/m.exec(DOCUMENT) ?? [];
  const nodes = [1, 2, 3].map((node) => folder.spawn(first.replace("--node 1", `--node ${node}`)));
  try {
    const healthy = await folder.run("drafty client status --wait healthy --timeout 60s");
    assertEquals(healthy.code, 0, healthy.text);
    assert(ROWS.length > 50, `${ROWS.length} rows`);
    for (const commands of ROWS) {
      assert(commands.length > 0, "a row without a command");
      for (const command of commands) {
        if (ELSEWHERE.includes(command)) continue;
        const { code, text } = await folder.run(command.replace("127.0.0.1:9001", `127.0.0.1:${ports[1]}`));
        assertEquals(code, command === REFUSED ? 2 : 0, `${command}: ${text}`);
        assert(text !== "" || command.endsWith(" quit"), `${command} says nothing`);
      }
    }
  } finally {
    for (const node of nodes) node.kill("SIGKILL");
    await Promise.all(nodes.map((node) => node.status));
  }
});
