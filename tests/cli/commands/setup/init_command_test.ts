import { assert, assertEquals } from "@std/assert";
import { goldenFile } from "../../../support/golden.ts";
import { failureText, run, successText } from "../../../support/cli/capture.ts";
import { directoryTest } from "../../node_directory.ts";
import expected from "./testdata/init_command.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

directoryTest("init gives a host only its own secrets, and never overwrites them", async (path) => {
  const directory = `${path}/cluster`;
  const init = (hosts: string) => run("init", "--hosts", hosts, "--dir", directory);
  golden("duplicate-host", failureText(await init("a,a"), 3));
  golden("steps", successText(await init("a,10.0.0.2,[fd00::3]")).replaceAll(directory, "DIR"));
  const read = (name: string) => Deno.readTextFileSync(`${directory}/${name}`);
  const list = (name: string) => [...Deno.readDirSync(`${directory}/${name}`)].map(({ name }) => name).sort();
  golden("configuration", read("node-2/cluster.toml"));
  assertEquals(list("node-2"), ["cluster.toml", "node", "tls", "tokens.toml"]);
  assertEquals(list("node-2/tls"), ["ca.pem", "node-2.key", "node-2.pem"]);
  assert(read(".gitignore").endsWith("\n*\n"));
  const token = read("admin/admin.token");
  assert(!read("node-2/tokens.toml").includes(token.trim()));
  assertEquals((Deno.statSync(`${directory}/admin/admin.token`).mode ?? 0) & 0o777, 0o600);

  failureText(await init("a"), 4);
  assertEquals(read("admin/admin.token"), token);
  successText(await run("cert", "node", "2", "--config", `${directory}/admin/cluster.toml`));
  assertEquals(read("admin/tls/node-2.key"), read("node-2/tls/node-2.key"));
});
