import { assertEquals, assertThrows } from "@std/assert";
import { ConfigError, parseClusterConfig } from "../../../../src/config/mod.ts";
import { permissionFlags } from "../../../../src/cli/commands/serve/node_permissions.ts";
import { run } from "../../capture.ts";
import { directoryTest } from "../../node_directory.ts";
import { goldenFile } from "../../../../tools/golden.ts";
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

Deno.test("a node is granted only the cluster's addresses and its own files", () => {
  const secrets =
    `[access]\ntokens = "tokens.toml"\n[tls]\nca = "ca.pem"\ncert = "{node}.pem"\nkey = "{node}.key"\n`;
  const [net, read, write] = flagsFor(secrets + NODES, 1);
  const others = "10.0.0.1:8001,10.0.0.1:9001,[fd00::2]:8002,[fd00::2]:9002";
  assertEquals(net, `--allow-net=${others},0.0.0.0:8001,0.0.0.0:9001,0.0.0.0:9101,127.0.0.1`);
  // Only the relay of an HTTP port needs the whole loopback address.
  assertEquals(flagsFor(NODES, 2)[0], `--allow-net=${others}`);
  assertEquals(read, "--allow-read=cluster.toml,/data,tokens.toml,ca.pem,1.pem,1.key");
  assertEquals(write, "--allow-write=/data/1");
});

Deno.test("host names require unrestricted network access, and an unknown node is an error", () => {
  assertEquals(flagsFor(NODES.replace("fd00::2", "node2.example"), 2)[0], "--allow-net");
  assertEquals(flagsFor(NODES, undefined)[2], "--allow-write=/data/1,/data/2");
  assertEquals(assertThrows(() => flagsFor(NODES, 3), ConfigError).code, "unknownNode");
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
