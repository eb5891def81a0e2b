import { assertEquals } from "@std/assert";
import { parseClusterConfig } from "../../../../src/config/mod.ts";
import { permissionFlags } from "../../../../src/cli/commands/serve/node_permissions.ts";
import { run } from "../../../support/cli/capture.ts";
import { directoryTest } from "../../node_directory.ts";
import { goldenFile } from "../../../support/golden.ts";
import expected from "./testdata/node_permissions.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const NODES = `[[nodes]]
id = 1
host = "10.0.0.1"
listen = "0.0.0.0"
peer_port = 8001
client_port = 9001
http_port = 9101
[[nodes]]
id = 2
host = "fd00::2"
peer_port = 8002
client_port = 9002
`;

function flagsFor(toml: string, node: number | undefined): string[] {
  const config = parseClusterConfig(toml, "cluster.toml");
  return permissionFlags({ config, configPath: "cluster.toml", storageDirectory: "/data", node });
}

Deno.test("a node is granted the network and only its own files", () => {
  const secrets =
    `[access]\ntokens = "tokens.toml"\n[tls]\nca = "ca.pem"\ncert = "{node}.pem"\nkey = "{node}.key"\n`;
  const [net, read, write] = flagsFor(secrets + NODES, 1);
  assertEquals(net, "--allow-net");
  assertEquals(read, "--allow-read=cluster.toml,/data,tokens.toml,ca.pem,1.pem,1.key");
  assertEquals(write, "--allow-write=/data/1");
});

Deno.test("the flags can cover every node, or a joining node that is not configured", () => {
  assertEquals(flagsFor(NODES, undefined)[2], "--allow-write=/data/1,/data/2");
  assertEquals(flagsFor(NODES, 3)[2], "--allow-write=/data/3");
});

directoryTest(
  "the flags include symlink targets, and a path with a comma is rejected",
  async (path) => {
    const parent = Deno.realPathSync(`${path}/..`);
    const writable = async (data: string) => {
      const { out, err } = await run("permissions", "--node", "3", "--data", data);
      return /--allow-write=(\S+)/.exec(out)?.[1] ?? err;
    };
    Deno.symlinkSync(parent, `${parent}/link`);
    assertEquals(await writable(parent), `${parent}/3`);
    assertEquals(await writable(`${parent}/link`), `${parent}/link/3,${parent}/3`);
    golden("comma-in-path", await writable("/srv,old"));
  },
);
