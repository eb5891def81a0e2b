import { assertEquals, assertThrows } from "@std/assert";
import {
  ConfigError,
  DEFAULT_CLUSTER_TOML,
  defaultClusterConfig,
  loadClusterConfig,
  nodeAddress,
} from "../../src/config/mod.ts";
import { encodeEveryWay } from "../support/formats/text_encodings.ts";
import { goldenFile } from "../support/golden.ts";
import expected from "./testdata/load.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const isAllowed = (await Deno.permissions.query({ name: "read" })).state === "granted" &&
  (await Deno.permissions.query({ name: "write" })).state === "granted";
const name = (title: string) => isAllowed ? title : `${title} (ignored: needs --allow-read --allow-write)`;

function withFile(bytes: Uint8Array | string, run: (path: string) => void): void {
  const path = Deno.makeTempFileSync({ suffix: ".toml" });
  try {
    if (typeof bytes === "string") Deno.writeTextFileSync(path, bytes);
    else Deno.writeFileSync(path, bytes);
    run(path);
  } finally {
    Deno.removeSync(path);
  }
}

function loadError(bytes: Uint8Array | string): string {
  let message = "";
  withFile(bytes, (path) => {
    message = assertThrows(() => loadClusterConfig(path), ConfigError).message.replace(path, "f");
  });
  return message;
}

Deno.test({
  name: name("cluster.toml is identical to the built-in configuration"),
  ignore: !isAllowed,
  fn() {
    assertEquals(Deno.readTextFileSync(new URL("../../cluster.toml", import.meta.url)), DEFAULT_CLUSTER_TOML);
  },
});

Deno.test("defaultClusterConfig() is three nodes on loopback", () => {
  const config = defaultClusterConfig();
  assertEquals(config.clusterId, "drafty");
  assertEquals(config.heartbeatMs, 90);
  assertEquals(config.electionTimeoutMs, { min: 225, max: 270 });
  assertEquals(config.storageDirectory, "data");
  assertEquals(
    config.nodes,
    [1, 2, 3].map((id) => ({
      id,
      host: "127.0.0.1",
      peerPort: 8000 + id,
      clientPort: 9000 + id,
      httpPort: 9100 + id,
    })),
  );
});

Deno.test("nodeAddress() lists the valid ids for an unknown node", () => {
  const config = defaultClusterConfig();
  assertEquals(nodeAddress(config, 2).clientPort, 9002);
  const error = assertThrows(() => nodeAddress(config, 9), ConfigError);
  golden("unknown-node", error.message);
});

Deno.test({
  name: name("loadClusterConfig() reads a file"),
  ignore: !isAllowed,
  fn: () => withFile(DEFAULT_CLUSTER_TOML, (path) => assertEquals(loadClusterConfig(path).source, path)),
});

Deno.test({
  name: name("loadClusterConfig() reads a file in every supported encoding"),
  ignore: !isAllowed,
  fn() {
    for (
      const [encoding, bytes] of encodeEveryWay(
        `cluster.id = "shop" # café\n[[nodes]]\nid = 7\nhost = "127.0.0.1"\npeer_port = 1\nclient_port = 2\n`,
      )
    ) {
      withFile(
        bytes,
        (path) => assertEquals(loadClusterConfig(path).nodes.map(({ id }) => id), [7], encoding),
      );
    }
  },
});

Deno.test({
  name: name("loadClusterConfig() rejects binary, wrongly encoded and oversized files"),
  ignore: !isAllowed,
  fn() {
    golden("nul-byte", loadError("# a\n#\0"));
    golden("invalid-utf8", loadError(new Uint8Array([0x23, 0xff])));
    golden("too-large", loadError(new Uint8Array(10 * 1024 * 1024).fill(0x23)));
  },
});

Deno.test({
  name: name("loadClusterConfig() rejects a missing file and a directory"),
  ignore: !isAllowed,
  fn() {
    const directory = Deno.makeTempDirSync();
    try {
      const missing = assertThrows(() => loadClusterConfig(`${directory}/none.toml`), ConfigError);
      assertEquals(missing.code, "noConfiguration");
      golden("missing-file", missing.message.replace(directory, "DIR"));
      const error = assertThrows(() => loadClusterConfig(directory), ConfigError);
      golden("directory", error.message.replace(directory, "DIR"));
      const under = assertThrows(() => loadClusterConfig("/dev/null/x"), ConfigError);
      golden("unreadable", under.message.replace(/not a directory.*/i, "ENOTDIR"));
    } finally {
      Deno.removeSync(directory);
    }
  },
});

Deno.test({
  name: name("a dangling symlink is not treated as a missing configuration"),
  ignore: !isAllowed,
  fn() {
    withFile("", (path) => {
      Deno.removeSync(path);
      Deno.symlinkSync(`${path}.gone`, path);
      const error = assertThrows(() => loadClusterConfig(path), ConfigError);
      golden("dangling-symlink", error.message.replaceAll(path, "f"));
    });
  },
});
