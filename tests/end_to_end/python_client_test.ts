/**
 * The client that was written from docs/protocol.md alone: if the wire changes and the document does not, or the client
 * does not follow, this tells.
 *
 * @module
 */
import { fileURLToPath } from "node:url";
import { assertEquals, assertGreater, assertMatch, assertStringIncludes } from "@std/assert";
import { nameOf } from "../../src/client/mod.ts";
import { freePorts } from "../../src/platform/deno/net/free_ports.ts";
import { withCluster } from "../chaos/cluster.ts";
import { processProblem, testOnProcesses } from "../chaos/registration.ts";
import type { Acknowledged } from "../chaos/stored_logs.ts";
import { errorResponse, FakeServer } from "../client/fake_server.ts";
import { assertAllAgree } from "./agreement.ts";

const ROOT = new URL("../../", import.meta.url);
const SCRIPT = fileURLToPath(new URL("python_client.py", import.meta.url));
const VECTORS = fileURLToPath(new URL("../../packraft/vectors.json", import.meta.url));
const problem = processProblem ?? await pythonProblem();

async function pythonProblem(): Promise<string | undefined> {
  try {
    const { success } = await new Deno.Command("python3", { args: ["--version"], stdout: "null" }).output();
    return success ? undefined : "python3 does not run here";
  } catch {
    return "there is no python3 here";
  }
}

/** What the script tells; it has to end well. */
async function told(...args: string[]): Promise<Record<string, unknown>[]> {
  const { success, stdout, stderr } = await new Deno.Command("python3", { args: [SCRIPT, ...args] }).output();
  assertEquals(success, true, new TextDecoder().decode(stderr));
  return new TextDecoder().decode(stdout).trim().split("\n").map((line) => JSON.parse(line));
}

testOnProcesses(
  "the Python client tells in a line what is wrong on its command line, or in the cluster",
  async () => {
    const [refusing = 0] = freePorts("127.0.0.1", 1);
    const usage = "usage: drafty.py [--insecure] HOST:PORT put KEY VALUE | get KEY | delete KEY\n";
    const path = fileURLToPath(new URL("examples/python/drafty.py", ROOT));
    for (
      const [line, expected] of [["", usage], ["127.0.0.1 get k", usage], ["a:1 get", usage], [
        "a:1 close",
        usage,
      ]]
    ) {
      const args = ["-B", path, ...(line ?? "").split(" ").filter((word) => word !== "")];
      const { code, stderr } = await new Deno.Command("python3", { args }).output();
      assertEquals([code, new TextDecoder().decode(stderr)], [1, expected]);
    }
    const args = ["-B", path, `127.0.0.1:${refusing}`, "get", "k"];
    const { code, stderr } = await new Deno.Command("python3", { args }).output();
    assertEquals(code, 1);
    assertMatch(new TextDecoder().decode(stderr), /^not done: .*refused\n$/);
    const withToken = await new Deno.Command("python3", {
      args: ["-B", path, "192.0.2.1:1", "get", "k"],
      env: { DRAFTY_TOKEN: "secret" },
    }).output();
    assertMatch(new TextDecoder().decode(withToken.stderr), /^not done: .*--insecure\n$/);
  },
  problem,
);

testOnProcesses("the Python client writes and reads the vectors as they are", async () => {
  const [result] = await told("vectors", VECTORS);
  assertEquals(result?.problems, []);
  assertGreater(Number(result?.known), 30);
}, problem);

testOnProcesses("the Python client shows its token, and gives up if that is unknown", async () => {
  const refusal = errorResponse("unauthenticated");
  const server = new FakeServer(() => refusal);
  server.greet = () => refusal;
  const { stderr } = await new Deno.Command("python3", {
    args: [
      "-B",
      fileURLToPath(new URL("examples/python/drafty.py", ROOT)),
      nameOf(server.address),
      "get",
      "k",
    ],
    env: { DRAFTY_TOKEN: "drafty_secret" },
  }).output();
  assertEquals(
    new TextDecoder().decode(stderr),
    "not done: unauthenticated: unauthenticated, says the test\n",
  );
  assertEquals(server.greetings.map(({ token }) => token), ["drafty_secret"]);
  await server.stop();
}, problem);

testOnProcesses(
  "the Python client tells a write that was not done from one of which nobody knows",
  async () => {
    const silent = new FakeServer(() => "silence");
    silent.greet = () => ({ type: "HelloResponse", node: 1, clusterId: "t", clusterUid: "" });
    const [refusing = 0] = freePorts("127.0.0.1", 1);
    const results = await told("failures", `127.0.0.1:${refusing}`, nameOf(silent.address));
    assertEquals(results.map(({ failure }) => failure), ["NotDone", "Unknown"]);
    assertStringIncludes(`${results[0]?.message}`, `127.0.0.1:${refusing}`);
    await silent.stop();
  },
  problem,
);

testOnProcesses(
  "what the Python client writes is done once, though answers get lost and the leader dies",
  async () => {
    await withCluster({}, async (cluster) => {
      const leader = cluster.node(await cluster.waitForLeader());
      const servers = cluster.servers.map(({ host, port }) => `${host}:${port}`);
      await using python = new Conversation(["writes", ...servers]);
      const acknowledged: Acknowledged[] = [];
      let number = 0;
      /** The writes of one line of input; `during` is called when the first is done. */
      const round = async (during: () => Promise<void>) => {
        await python.say("go on");
        const underWay = python.hear().then(async (first) => {
          const disturbance = during();
          for (let said = first; said.done !== true; said = await python.hear()) {
            const value = `${++number}`;
            const { index, first } = said;
            assertEquals(said, { index, first: index, value, deleted: true }, `first ${first}`);
            acknowledged.push({ kind: "put", key: "number", value, index: Number(index) });
          }
          await disturbance;
        });
        await underWay;
      };
      await round(() => leader.kill());
      await round(() => leader.start());
      await python.endInput();
      const last = await python.hear();
      assertEquals([last.role, last.sequence], ["leader", 1], "it has begun anew, as another client");
      assertMatch(`${last.cluster}`, /^[0-9a-f]{32}$/);
      assertMatch(`${(await python.hear()).stranger}`, /^clusterMismatch: /);
      assertEquals(number, 60);
      await assertReadmeLineWorks(servers[0] ?? "");
      await assertAllAgree(cluster, acknowledged);
    });
  },
  problem,
);

/** The line that the README gives, with another address; then what it wrote is read. */
async function assertReadmeLineWorks(server: string): Promise<void> {
  const line = /^python3 (\S+) \S+ put (\S+) (\S+)$/m.exec(Deno.readTextFileSync(new URL("README.md", ROOT)));
  const [, path = "", key = "", value = ""] = line ?? [];
  const run = async (...args: string[]) => {
    const command = new Deno.Command("python3", { args: ["-B", path, server, ...args], cwd: ROOT });
    return new TextDecoder().decode((await command.output()).stdout);
  };
  assertMatch(await run("put", key, value), /^\d+\n$/);
  assertEquals(await run("get", key), `${value}\n`);
}

/** The script as it runs, asked by lines and answering in lines. */
class Conversation implements AsyncDisposable {
  readonly #process: Deno.ChildProcess;
  readonly #input: WritableStreamDefaultWriter<Uint8Array>;
  readonly #lines: AsyncIterator<string>;

  constructor(args: readonly string[]) {
    this.#process = new Deno.Command("python3", { args: [SCRIPT, ...args], stdin: "piped", stdout: "piped" })
      .spawn();
    this.#input = this.#process.stdin.getWriter();
    this.#lines = linesOf(this.#process.stdout);
  }

  async say(line: string): Promise<void> {
    await this.#input.write(new TextEncoder().encode(`${line}\n`));
  }

  async hear(): Promise<Record<string, unknown>> {
    const { done, value } = await this.#lines.next();
    if (done === true) throw new Error("the script has ended; what it says of that stands above");
    return JSON.parse(value);
  }

  async endInput(): Promise<void> {
    await this.#input.close();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#input.close().catch(() => {}); // it may be closed
    await this.#lines.return?.();
    await this.#process.status;
  }
}

async function* linesOf(stream: ReadableStream<Uint8Array>): AsyncGenerator<string> {
  let text = "";
  for await (const piece of stream.pipeThrough(new TextDecoderStream())) {
    const lines = (text + piece).split("\n");
    text = lines.pop() ?? "";
    yield* lines;
  }
}
