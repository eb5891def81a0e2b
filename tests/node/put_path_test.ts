/**
 * The way of one `put` through a node, as the README tells it: the engine says which files ran.
 */
import { Session } from "node:inspector";
import { assert, assertEquals } from "@std/assert";
import { RpcClient } from "../../src/client/mod.ts";
import { parseClusterConfig } from "../../src/config/mod.ts";
import { startNode } from "../../src/server/start.ts";
import { freePorts } from "../../src/platform/deno/net/free_ports.ts";
import { testOnProcesses } from "../chaos/registration.ts";

const ROOT = new URL("../../", import.meta.url);

interface Coverage {
  readonly result: readonly {
    readonly url: string;
    readonly functions: readonly {
      readonly functionName: string;
      readonly ranges: readonly { readonly count: number }[];
    }[];
  }[];
}

testOnProcesses("a put passes the files that the README names, all of them", async () => {
  const readme = await Deno.readTextFile(new URL("README.md", ROOT));
  const walk = /follow\s+one\s+`put`[^]*?\n\n/.exec(readme)?.[0] ?? "";
  const named = [...walk.matchAll(/`(src\/[\w/]+\.ts)`/g)].map(([, path]) => path);
  assert(named.length > 3, walk);

  const [peerPort = 0, clientPort = 0] = freePorts("127.0.0.1", 2);
  const config = parseClusterConfig(
    `[[nodes]]\nid = 1\nhost = "127.0.0.1"\npeer_port = ${peerPort}\nclient_port = ${clientPort}\n`,
    "this test",
  );
  const dataDirectory = await Deno.makeTempDir({ prefix: "drafty-put-path-" });
  const node = await startNode({ config, node: 1, dataDirectory, log: () => {} });
  try {
    using client = new RpcClient({
      servers: [{ host: "127.0.0.1", port: clientPort }],
      timeoutMs: 20_000,
    });
    await client.put("colour", "red"); // now it leads
    const passed = await filesThatRun(() => client.put("colour", "green"));
    const own = passed.filter((path) => /^(src|packraft)\//.test(path));
    console.log(
      `a put ran code of ${own.length} files, the client's included; the README names ${named.length}`,
    );
    assertEquals(named.filter((path) => !passed.includes(`${path}`)), []);
  } finally {
    await node.stop();
    await Deno.remove(dataDirectory, { recursive: true });
  }
});

async function filesThatRun(run: () => Promise<unknown>): Promise<string[]> {
  const session = new Session();
  session.connect();
  const post = (method: string, options = {}) =>
    new Promise<unknown>((resolve, reject) =>
      session.post(method, options, (error, value) => error === null ? resolve(value) : reject(error))
    );
  try {
    await post("Profiler.enable");
    await post("Profiler.startPreciseCoverage", { callCount: true, detailed: false });
    await post("Profiler.takePreciseCoverage"); // counts begin anew
    await run();
    const { result } = await post("Profiler.takePreciseCoverage") as Coverage;
    return result.filter(({ functions }) =>
      functions.some(({ functionName, ranges }) => functionName !== "" && (ranges[0]?.count ?? 0) > 0)
    ).map(({ url }) => url.replace(ROOT.href, ""));
  } finally {
    session.disconnect();
  }
}
