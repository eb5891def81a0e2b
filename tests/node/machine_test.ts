/** A node with a state machine of somebody else's, who may ask for much, leave early, and make mistakes. */
import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { OutcomeUnknownError, RequestError, RpcClient } from "../../src/client/mod.ts";
import { ConfigError, parseClusterConfig } from "../../src/config/mod.ts";
import { freePorts } from "../../src/platform/deno/net/free_ports.ts";
import { startNode } from "../../src/server/start.ts";
import { type RunningNode, UnknownNodeError } from "../../src/node/mod.ts";
import { MachineError, type StateMachine } from "../../src/state_machine/mod.ts";
import { run } from "../cli/patient_capture.ts";
import { HOST, testOnLoopback, until } from "./loopback.ts";
import { NUMBERS, redact } from "./redact.ts";
import { goldenFile } from "../../tools/golden.ts";
import expected from "./testdata/machine.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const ANSWER = new Uint8Array(64 * 1024);

/** Counts commands; answers without end; and fails at an empty command until it is mended. */
class Endless implements StateMachine {
  readonly name = "endless";
  readonly sizeBytes = 1;
  readonly isMended: boolean;
  digest = 0;
  /** How many answers were taken, and how many questions were asked and have ended. */
  taken = 0;
  asked = 0;
  ended = 0;

  constructor(isMended = false) {
    this.isMended = isMended;
  }

  apply(command: Uint8Array): Uint8Array {
    if (command.length === 0 && !this.isMended) throw new Error("there is nothing to do");
    return Uint8Array.of(++this.digest);
  }

  *query(): Generator<Uint8Array> {
    this.asked++;
    try {
      for (;; this.taken++) yield ANSWER;
    } finally {
      this.ended++;
    }
  }

  capture(): Uint8Array[] {
    return [Uint8Array.of(this.digest)];
  }

  restore([page]: Iterable<Uint8Array>): void {
    this.digest = page?.[0] ?? 0;
  }
}

/** A node alone, and a client of it. */
class Fixture implements AsyncDisposable {
  readonly #directory = Deno.makeTempDirSync({ prefix: "drafty-machine-" });
  readonly #ports = freePorts(HOST, 2);
  readonly client = new RpcClient({
    servers: [{ host: HOST, port: this.#ports[1] ?? 0 }],
    timeoutMs: 20_000,
  });
  #node: RunningNode | undefined;

  get dataDirectory(): string {
    return `${this.#directory}/1`;
  }

  get server(): string {
    return `${HOST}:${this.#ports[1]}`;
  }

  async start(machine: StateMachine, levels: readonly string[] = []): Promise<RunningNode> {
    const [peerPort, clientPort] = this.#ports;
    const toml =
      `[[nodes]]\nid = 1\nhost = "${HOST}"\npeer_port = ${peerPort}\nclient_port = ${clientPort}\n`;
    const config = parseClusterConfig(toml, "the test");
    return this.#node = await startNode({
      config,
      node: 1,
      dataDirectory: this.dataDirectory,
      machine,
      levels,
      log: () => {},
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.client.close();
    await this.#node?.stop();
    Deno.removeSync(this.#directory, { recursive: true });
  }
}

testOnLoopback(
  "a query is pulled as fast as its client reads, and ends on the node when he has had enough",
  async () => {
    await using fixture = new Fixture();
    const machine = new Endless();
    await fixture.start(machine);
    let pages = 0;
    for await (const { results: answers } of fixture.client.queryStream("")) {
      assert(answers.every(({ length }) => length === ANSWER.length));
      if (++pages === 3) break;
    }
    await until(() => machine.ended === 1, "the query to end", 20_000);
    assertEquals(machine.asked, 1);
    const { taken } = machine;
    await fixture.client.submit("1");
    assertEquals(machine.taken, taken);
  },
);

testOnLoopback("names that would not fit into files or the log are refused at the start", async () => {
  await using fixture = new Fixture();
  const named = (name: string) => Object.assign(new Endless(), { name });
  for (
    const [name, machine, levels] of [
      ["empty-name", named(""), []],
      ["long-name", named("é".repeat(33)), []],
      ["long-level", new Endless(), ["2.0", "v".repeat(65)]],
      ["too-many-levels", new Endless(), Array.from({ length: 257 }, String)],
    ] as const
  ) {
    golden(name, (await assertRejects(() => fixture.start(machine, levels), ConfigError)).message);
  }
  await fixture.start(named("é".repeat(32)), ["v".repeat(64)]);
  assertEquals([...(await fixture.client.submit("1")).result], [1]);
});

for (const source of ["log", "snapshot"]) {
  testOnLoopback(
    `the levels of a machine show in its status, and bind by name (from its ${source})`,
    async () => {
      await using fixture = new Fixture();
      const levelled = () => Object.assign(new Endless(), { levelOf: () => 1 });
      const first = await fixture.start(levelled(), ["1.0"]);
      await fixture.client.submit("1");
      const { out } = await run("client", "--server", fixture.server, "status");
      assertMatch(out, / machine\n.* endless 1\.0\n.*\nits log needs endless 1\.0 or later\n$/s);
      assertEquals(
        JSON.parse((await run("client", "--server", fixture.server, "--json", "status")).out)[0].keys,
        null,
      );
      if (source === "snapshot") await fixture.client.snapshot();
      await first.stop();
      const adopted = await run("adopt", fixture.dataDirectory);
      assertEquals([adopted.exitCode, adopted.err], [0, ""]);

      const error = await fixture.start(levelled(), ["2.0"]).then(
        async ({ ended }) => (await ended).error,
        (thrown) => thrown,
      );
      assertEquals(error.code, "otherLevels");
      golden("level-mismatch", error.message);
      await fixture.start(levelled(), ["1.0", "2.0"]);
      assertEquals([...(await fixture.client.submit("1")).result], [2]);
    },
  );
}

testOnLoopback(
  "a machine that throws ends its node with a sentence, and goes on when it was mended",
  async () => {
    await using fixture = new Fixture();
    const node = await fixture.start(new Endless());
    assertEquals([...(await fixture.client.submit("1")).result], [1]);
    const lost = assertRejects(() => fixture.client.submit("", { timeoutMs: 2_000 }), OutcomeUnknownError);
    const { error, reason } = await node.ended;
    assertEquals(error?.code, "brokenMachine");
    golden("apply-throws", redact(reason, NUMBERS));
    await lost;
    await fixture.start(new Endless(true));
    assertEquals([...(await fixture.client.submit("1")).result], [3]);
  },
);

testOnLoopback(
  "a node that fails leaves nothing open in its machine, which may serve the next one",
  async () => {
    await using fixture = new Fixture();
    const open = new Set<string>();
    const machine = Object.assign(new Endless(), {
      *capture() {
        try {
          for (open.add("capture");;) yield Uint8Array.of(0);
        } finally {
          open.delete("capture");
        }
      },
      subscribe() {
        open.add("subscription");
        return { next: () => undefined, end: () => void open.delete("subscription") };
      },
    });
    const node = await fixture.start(machine as StateMachine);
    const { client } = fixture;
    await client.submit("1");
    await client.subscribe("")[Symbol.asyncIterator]().next();
    const snapshot = client.snapshot();
    await until(() => open.size === 2, "the capture to begin", 20_000);
    const settled = Promise.allSettled([snapshot, client.submit("")]);
    assertEquals((await node.ended).error?.code, "brokenMachine");
    assertEquals([...open], []);
    assertEquals(
      [...Deno.readDirSync(fixture.dataDirectory)].filter(({ name }) => name.endsWith(".tmp")),
      [],
    );
    client.close();
    await settled;
  },
);

testOnLoopback("a node that fails while it stops releases its directory", async () => {
  await using fixture = new Fixture();
  let isOpen = false;
  const machine = Object.assign(new Endless(), {
    capture: () => ({
      [Symbol.iterator]: () => ({ next: () => (isOpen = true, { value: Uint8Array.of(0) }), return: fail }),
    }),
  });
  const node = await fixture.start(machine);
  await fixture.client.submit("1");
  const snapshot = fixture.client.snapshot().catch(() => {});
  await until(() => isOpen, "the capture to begin");
  await node.stop();
  assertEquals((await node.ended).error?.code, "brokenMachine");
  await fixture.start(new Endless());
  assertEquals([...(await fixture.client.submit("1")).result], [2]);
  await snapshot;
});

function fail(): never {
  throw new Error("oh");
}

testOnLoopback("a machine that cannot restore its first state is named as broken", async () => {
  await using fixture = new Fixture();
  const machine = Object.assign(new Endless(), { restore: fail });
  golden("restore-throws", (await assertRejects(() => fixture.start(machine), MachineError)).message);
});

for (
  const [problem, next] of [
    ["throws", fail],
    ["oversized", () => new Uint8Array(2_000_000)],
    ["wrong-type", () => "text" as never],
    ["throws-object", () => {
      throw Object.create(null);
    }],
    ["getter-throws", () => undefined],
  ] as const
) {
  for (const goodCount of [0, 3]) {
    testOnLoopback(
      `news that cannot be given ends its subscription only (${problem}, after ${goodCount})`,
      async () => {
        await using fixture = new Fixture();
        let [left, gotCount] = [goodCount, 0];
        const subscribe = () => ({
          next: () => left-- > 0 ? Uint8Array.of(1) : next(),
          get isOver(): boolean {
            throw new Error("not over");
          },
          end() {},
        });
        await fixture.start(Object.assign(new Endless(), { subscribe }));
        await fixture.client.submit("1");
        golden(
          `subscription-${problem}`,
          (await assertRejects(async () => {
            for await (const { events: news } of fixture.client.subscribe("")) gotCount += news.length;
          }, RequestError)).message,
        );
        assertEquals(gotCount, goodCount);
        assertEquals([...(await fixture.client.submit("1")).result], [2]);
      },
    );
  }
}

testOnLoopback("a machine whose digest throws is named as broken", async () => {
  await using fixture = new Fixture();
  const node = await fixture.start(Object.defineProperty(new Endless(), "digest", { get: fail, set() {} }));
  const { error, reason } = await node.ended;
  assertEquals(error?.code, "brokenMachine");
  golden("digest-throws", reason);
});

testOnLoopback("whatever a machine says of its size, the node tells its status and goes on", async () => {
  await using fixture = new Fixture();
  let figure = (): unknown => 1;
  const told = { get: () => figure() };
  await fixture.start(
    Object.defineProperties(new Endless(), { sizeBytes: told, itemCount: told, surplusBytes: told }),
  );
  const figures = [[() => 10.5, 11], [() => -1, 0], [() => 3n, 3], [() => NaN, 0], [() => {}, 0], [
    fail,
    0,
  ]] as const;
  for (const [given, expected] of [...figures, [() => Infinity, Number.MAX_SAFE_INTEGER] as const]) {
    figure = given;
    const { dataBytes, keyCount } = await fixture.client.status();
    assertEquals([dataBytes, keyCount], [expected, expected]);
  }
});

testOnLoopback("an answer that is no bytes is refused in a sentence, and the node goes on", async () => {
  await using fixture = new Fixture();
  let answers = (): unknown => [];
  await fixture.start(Object.assign(new Endless(), { query: () => answers() as Uint8Array[] }));
  const mistakes = [
    [() => ["12345"], "strings"],
    [() => new Set([Uint32Array.of(1_000)]), "wrong-array-type"],
    [() => [undefined], "undefined-page"],
    [() => Uint8Array.of(1), "bare-bytes"],
    [() => Promise.reject(new Error("oh")), "promise"],
    [() => {}, "undefined"],
  ] as const;
  for (const [given, problem] of mistakes) {
    answers = given;
    golden(
      `query-returns-${problem}`,
      (await assertRejects(() => fixture.client.query(""), RequestError)).message,
    );
  }
});

testOnLoopback("a command at which levelOf throws is refused, and the node goes on", async () => {
  await using fixture = new Fixture();
  await fixture.start(
    Object.assign(new Endless(), { levelOf: ({ length }: Uint8Array) => length > 1 ? fail() : 0 }),
  );
  golden("level-throws", (await assertRejects(() => fixture.client.submit("12"), RequestError)).message);
  assertEquals([...(await fixture.client.submit("1")).result], [1]);
});

testOnLoopback("an id that no node can have is refused, also where the directory exists", async () => {
  const config = parseClusterConfig(
    `[[nodes]]\nid = 1\nhost = "${HOST}"\npeer_port = 1\nclient_port = 2\n`,
    "the test",
  );
  const dataDirectory = Deno.makeTempDirSync({ prefix: "drafty-machine-" });
  await assertRejects(
    () => startNode({ config, node: NaN, dataDirectory }),
    UnknownNodeError,
    "NaN",
  );
  Deno.removeSync(dataDirectory); // which throws unless it is still empty
});

testOnLoopback(
  "a machine's long error is cut for the client, also in the middle of a character",
  async () => {
    await using fixture = new Fixture();
    const query = () => {
      throw new Error(`!${"😀".repeat(400)}`);
    };
    await fixture.start(Object.assign(new Endless(), { query }));
    await assertRejects(() => fixture.client.query(""), RequestError, "!😀");
  },
);

testOnLoopback("a subscription that throws at its end does not keep a node from going on", async () => {
  await using fixture = new Fixture();
  await fixture.start(
    Object.assign(new Endless(), { subscribe: () => ({ next: () => undefined, end: fail }) }),
  );
  for await (const _ of fixture.client.subscribe("")) break;
  assertEquals([...(await fixture.client.submit("1")).result], [1]);
});

testOnLoopback("an oversized result fails only its request, and the node can replay the entry", async () => {
  class Echo extends Endless {
    override apply(command: Uint8Array): Uint8Array {
      super.apply(command);
      return command;
    }
  }
  await using fixture = new Fixture();
  const node = await fixture.start(new Echo());
  const error = await assertRejects(() => fixture.client.submit("x".repeat(1_025)), OutcomeUnknownError);
  assertEquals([error.reason, error.mayHaveTakenEffect], ["resultTooLarge", true]);
  assertEquals((await fixture.client.submit("x".repeat(1_024))).result.length, 1_024);
  await node.stop();
  const restarted = new Echo();
  await fixture.start(restarted);
  await fixture.client.submit("x");
  assertEquals(restarted.digest, 3);
});
