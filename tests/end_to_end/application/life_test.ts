/**
 * Crosses the client's activities with the conditions of an application's life, on Node and Deno. In each cell, the
 * activity must say what went wrong, work again afterwards, and leave nothing in the process or the cluster.
 *
 * One process runs a condition's six activities (`application.ts`). The processes share a node, and wait concurrently.
 */
import { assert, assertEquals, assertLess, assertMatch } from "@std/assert";
import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import { connect as connectSocket, createServer, type Socket } from "node:net";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { type Client, connect } from "../../../src/client/public.ts";
import { freePorts } from "../../../src/platform/net/free_ports.ts";
import { createBundle } from "../../../tools/build.ts";
import { ApiCluster, TOKENS } from "../../support/api/api_cluster.ts";
import { writeTokens } from "../../support/api/token_files.ts";
import { countFromEnvironment, programProblem, testOnProcesses } from "../../support/registration.ts";
import { eventually, sleep, WAIT_TIMEOUT_MS } from "../../support/waiting.ts";
import type { Activity, AppEvent, Command, Settings } from "./application.ts";

/** `deno task stress application` makes 10,000. */
const CALLS = await countFromEnvironment("DRAFTY_APPLICATION_CALLS", 400);
/** Leaves room for compiled code, but not for 100 B from each of 10,000 calls. */
const MAX_GROWTH_BYTES = 1_000_000;
/** Longer than a call's timeout and a lock's TTL. */
const PAUSE_MS = 6_500;
const LOCK_TTL_MS = 5_000;

const RUNTIMES = {
  Node: ["node", "--expose-gc"],
  Deno: [Deno.execPath(), "run", "--allow-all", "--no-config", "--v8-flags=--expose-gc"],
};
/** Each activity, with the method that its errors and warnings must name. */
const METHODS: Record<Activity, string> = {
  read: "get",
  write: "put",
  watch: "watch",
  lock: "lock",
  election: "elect",
  worker: "listen",
};
const ACTIVITIES = Object.keys(METHODS) as Activity[];
const isSingleCall = (activity: Activity) => activity === "read" || activity === "write";

interface Condition {
  readonly settings?: Partial<Settings>;
  readonly startsWithoutCluster?: boolean;
  begin?(app: Application): unknown;
  /** What an activity must say about the condition. */
  expect?(app: Application, activity: Activity): Promise<unknown>;
  end?(app: Application): unknown;
  afterExit?(app: Application): unknown;
}

const CONDITIONS: Record<string, Condition> = {
  "cluster down at start": {
    startsWithoutCluster: true,
    async expect(app, activity) {
      if (isSingleCall(activity)) return await app.waitForError(activity, "unreachable");
      const warning = new RegExp(`^drafty: ${METHODS[activity]}.* has been retrying .*localhost`, "m");
      await app.waitFor(`${warning}`, () => warning.test(app.stderr));
    },
    end: (app) => app.proxy.listen(),
    afterExit(app) {
      for (const activity of ACTIVITIES.filter((each) => !isSingleCall(each))) {
        assertMatch(app.stderr, new RegExp(`^drafty: ${METHODS[activity]}.* works again$`, "m"));
      }
    },
  },
  "slow DNS": { settings: { lookupMs: PAUSE_MS } },
  "process frozen": {
    async begin(app) {
      app.proxy.responseDelayMs = 50; // so that the responses arrive during the pause
      app.send("freeze");
      await app.waitForEvent("read", "freezing");
      await sleep(PAUSE_MS);
      app.signal("SIGCONT");
    },
    expect: expectResumed,
  },
  "event loop blocked": {
    begin(app) {
      app.proxy.responseDelayMs = 50;
      app.send("block", PAUSE_MS);
    },
    expect: expectResumed,
  },
  "connection silently dropped": {
    begin: (app) => app.proxy.dropConnections(),
    end: (app) => app.waitFor("the dead connections to be closed", () => app.proxy.dropped.size === 0),
  },
  "credentials no longer valid": {
    begin: (app) => app.shared.setTokenValid(app.name, false),
    expect: (app, activity) => app.waitForError(activity, "unauthenticated"),
    end: (app) => app.shared.setTokenValid(app.name, true),
  },
  // Every application ends with SIGTERM. This one has a job that outlasts it, and locks that would not expire.
  "SIGTERM": {
    // If a busy host made a grant time out, the client would never learn the lease's id, and it would stay for an hour.
    settings: { lockTtlMs: 3_600_000, timeoutMs: 2 * WAIT_TIMEOUT_MS },
    async begin(app) {
      await app.queue.enqueue("long");
      await app.waitForEvent("worker", "long");
    },
    async afterExit(app) {
      const ready = await Array.fromAsync(app.queue.list("ready"));
      assertEquals(ready.find(({ message }) => message === "long")?.attempts, 0);
    },
  },
  [`${CALLS} calls with one signal`]: {
    begin: (app) => app.send("repeat", CALLS),
    async expect(app, activity) {
      assertLess(Number(await app.waitForEvent(activity, "grew")), MAX_GROWTH_BYTES, `${activity} leaks`);
    },
  },
};

async function expectResumed(app: Application, activity: Activity): Promise<void> {
  if (isSingleCall(activity)) assertEquals(await app.waitForEvent(activity, "resumed"), "done");
  if (activity !== "lock" && activity !== "election") return;
  assertEquals(await app.waitForEvent(activity, "resumed"), "lost");
  await app.waitForEvent(activity, "leaseLost");
}

/** The network between one application and the node. */
class Proxy {
  responseDelayMs = 0;
  /** The application's connections that lead nowhere, as after a NAT timeout. */
  readonly dropped = new Set<Socket>();
  readonly #open = new Set<Socket>();
  readonly #server = createServer({ noDelay: true }, (socket) => this.#forward(socket));

  constructor(readonly port: number, readonly nodePort: number) {}

  listen(): void {
    this.#server.listen(this.port, "127.0.0.1");
  }

  dropConnections(): void {
    for (const socket of this.#open) this.dropped.add(socket);
  }

  close(): void {
    this.#server.close();
    for (const socket of this.#open) socket.destroy();
  }

  #forward(app: Socket): void {
    const node = connectSocket({ host: "127.0.0.1", port: this.nodePort, noDelay: true });
    this.#open.add(app);
    for (const socket of [app, node]) socket.on("error", () => {}); // "close" follows
    app.on("data", (bytes) => this.dropped.has(app) || node.write(bytes));
    node.on("data", async (bytes) => {
      if (this.responseDelayMs > 0) await sleep(this.responseDelayMs);
      if (!this.dropped.has(app)) app.write(bytes);
    });
    node.on("close", () => this.dropped.has(app) || app.end());
    app.on("close", () => {
      this.#open.delete(app);
      this.dropped.delete(app);
      node.destroy();
    });
  }
}

interface Shared {
  readonly admin: Client;
  setTokenValid(name: string, isValid: boolean): Promise<void>;
}

class Application implements Disposable {
  readonly name: string;
  readonly child: ChildProcessWithoutNullStreams;
  events: AppEvent[] = [];
  stderr = "";
  #hasExited = false;

  constructor(
    readonly shared: Shared,
    readonly proxy: Proxy,
    [program = "", ...args]: string[],
    settings: Settings,
  ) {
    this.name = settings.name;
    this.child = spawn(program, [...args, JSON.stringify(settings)]);
    createInterface({ input: this.child.stdout }).on("line", (line) => this.events.push(JSON.parse(line)));
    this.child.stderr.on("data", (text) => this.stderr += text);
    this.child.on("close", () => this.#hasExited = true);
  }

  get queue() {
    return this.shared.admin.queue<string>(this.name);
  }

  /** In Deno, `child.kill()` sends only its first signal, and then hides the exit code. */
  signal(name: Deno.Signal): void {
    Deno.kill(this.child.pid!, name);
  }

  send(command: Command, amount = 0): void {
    this.child.stdin.write(`${command} ${amount}\n`);
  }

  waitFor<T>(what: string, probe: () => T | undefined | false): Promise<T> {
    return eventually(what, 2 * WAIT_TIMEOUT_MS, () => {
      assert(!this.#hasExited, `the application exited before ${what}`);
      return probe();
    });
  }

  async waitForEvent(activity: Activity, kind: string): Promise<AppEvent["detail"]> {
    const find = () => this.events.find((event) => event.activity === activity && event.kind === kind);
    return (await this.waitFor(`"${kind}" from ${activity}`, find)).detail;
  }

  async waitForError(activity: Activity, code: string): Promise<void> {
    assertMatch(`${await this.waitForEvent(activity, code)}`, new RegExp(`${METHODS[activity]}\\(\\): `));
  }

  async waitUntilAllWork(): Promise<void> {
    this.events = [];
    await this.queue.enqueue("ok");
    for (const activity of ACTIVITIES) await this.waitForEvent(activity, "ok");
  }

  /** The application never calls `exit()`, so a leaked timer or socket would keep it alive. */
  async terminate(): Promise<void> {
    this.child.stdin.end();
    this.signal("SIGTERM");
    await eventually("the application to exit", WAIT_TIMEOUT_MS, () => this.#hasExited);
    assertEquals(this.child.exitCode, 0);
    assertEquals(this.stderr.replaceAll(/^drafty: .*\n/gm, ""), "");
    await eventually(
      "its locks to be released",
      WAIT_TIMEOUT_MS,
      async () => (await this.shared.admin.admin.locks()).every(({ holder }) => holder.owner !== this.name),
    );
    assertEquals((await this.queue.stats()).failedAttempts, 0);
  }

  [Symbol.dispose](): void {
    this.child.kill("SIGKILL");
    this.proxy.close();
  }
}

async function runCondition(app: Application, condition: Condition): Promise<void> {
  try {
    if (!condition.startsWithoutCluster) {
      app.proxy.listen();
      await app.waitUntilAllWork();
    }
    await condition.begin?.(app);
    for (const activity of ACTIVITIES) await condition.expect?.(app, activity);
    await condition.end?.(app);
    await app.waitUntilAllWork();
    await app.terminate();
    await condition.afterExit?.(app);
  } catch (cause) {
    const events = new Set(app.events.map((event) => JSON.stringify(event)));
    throw new Error(`the application printed:\n${[...events].join("\n")}\n${app.stderr}`, { cause });
  }
}

testOnProcesses("every activity of the client survives an application's life", async (context) => {
  await using cluster = await ApiCluster.start();
  await using admin = await connect({
    servers: cluster.servers,
    token: "admin-token",
    timeoutMs: WAIT_TIMEOUT_MS,
  });
  const program = `${cluster.directory}/application.mjs`;
  await Deno.writeTextFile(
    program,
    await createBundle(fileURLToPath(new URL("application.ts", import.meta.url))),
  );
  const rows = Object.entries(RUNTIMES).flatMap(([runtime, command]) =>
    Object.entries(CONDITIONS).map(([title, condition], at) => ({
      title: `${runtime}: ${title}`,
      name: `${runtime.toLowerCase()}-${at}`,
      command,
      condition,
    }))
  );
  const validNames = new Set(rows.map(({ name }) => name));
  const saveTokens = () =>
    writeTokens(cluster.tokensFile, [
      ...TOKENS,
      ...[...validNames].map((name) => ({ name, token: name, role: "write" as const })),
    ]);
  let saved = saveTokens();
  const setTokenValid = (name: string, isValid: boolean) => {
    if (isValid) validNames.add(name);
    else validNames.delete(name);
    return saved = saved.then(saveTokens);
  };
  await eventually(
    "the node to load the tokens",
    WAIT_TIMEOUT_MS,
    async () =>
      "queues" in
        await cluster.json("GET /v1/queues", { headers: { authorization: `Bearer ${rows[0]?.name}` } }),
  );
  const ports = freePorts("127.0.0.1", rows.length);
  let isRunning = true;
  const running = Promise.allSettled(rows.map(async ({ name, command, condition }, at) => {
    const proxy = new Proxy(ports[at]!, cluster.servers[0]!.port);
    const settings = {
      name,
      address: `localhost:${proxy.port}`,
      lockTtlMs: LOCK_TTL_MS,
      lookupMs: 0,
      ...condition.settings,
    };
    using app = new Application({ admin, setTokenValid }, proxy, [...command, program], settings);
    await runCondition(app, condition);
  })).finally(() => isRunning = false);
  while (isRunning) {
    await admin.increment("ticks"); // for the watches
    await sleep(400);
  }
  for (const [at, result] of (await running).entries()) {
    await context.step(rows[at]!.title, () => {
      if (result.status === "rejected") throw result.reason;
    });
  }
  await eventually(
    "all leases to end",
    WAIT_TIMEOUT_MS,
    async () => (await admin.admin.leases()).length === 0,
  );
  await eventually("all watches to end", WAIT_TIMEOUT_MS, async () => {
    const metrics = await (await cluster.send("GET /metrics")).text();
    return metrics.includes("\ndrafty_watches 0\n");
  });
}, programProblem("node"));
