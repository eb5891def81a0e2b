/**
 * The processes that fight for a lock, and what can be done to them.
 *
 * @module
 */
import { fileURLToPath } from "node:url";
import type { Fault, Wait } from "./faults.ts";
import type { FencedResource } from "./fenced_resource.ts";

const PROGRAM = fileURLToPath(new URL("contender.ts", import.meta.url));
const TTL_MS = 2_000;
/** Longer than a lease lasts: others have the lock when the client wakes up. */
const MAX_PAUSE_MS = 3 * TTL_MS;
/** The time in which somebody gets the lock in any case. */
const GRANT_LIMIT_MS = 60_000;

export class Contenders implements AsyncDisposable {
  /** Processes that ended though nobody had killed them. */
  readonly surprises: string[] = [];
  readonly #resource: FencedResource;
  readonly #server: Deno.HttpServer<Deno.NetAddr>;
  readonly #servers: string;
  readonly #children = new Map<number, Deno.ChildProcess>();

  /** @param servers addresses of the cluster, with commas between them */
  constructor(count: number, servers: string, resource: FencedResource) {
    this.#servers = servers;
    this.#resource = resource;
    this.#server = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen: () => {} }, ({ url }) => {
      const { searchParams: query } = new URL(url);
      const greatest = resource.use({
        client: Number(query.get("client")),
        token: query.get("token") ?? "",
        known: query.get("known") ?? "",
        isHeld: query.get("isHeld") === "true",
      });
      return new Response(greatest);
    });
    addEventListener("unload", this.#killAll);
    for (let started = 0; started < count; started++) this.#start();
  }

  /** What a nemesis can do to them, one at a time. */
  get faults(): readonly Fault[] {
    const anybody = () => Promise.resolve([...this.#children.keys()]);
    // As soon as it has the lock, so that it still has it when it is struck.
    const holder = async (wait: Wait) => {
      const stopped = wait(GRANT_LIMIT_MS).then(() => undefined);
      const pid = await Promise.race([this.#resource.nextGrant(), stopped]);
      return pid === undefined ? [] : [pid];
    };
    return [
      { name: "kill the holder", weight: 2, choose: holder, strike: this.#replace },
      { name: "stop the holder", weight: 3, choose: holder, strike: this.#pause },
      { name: "kill a client", weight: 1, choose: anybody, strike: this.#replace },
      { name: "stop a client", weight: 1, choose: anybody, strike: this.#pause },
    ].map(({ name, weight, choose, strike }) => ({
      name,
      weight,
      strike: async (_cluster, random, wait) => {
        const pids = await choose(wait);
        const pauseMs = random.between(100, MAX_PAUSE_MS);
        if (pids.length > 0) await strike(random.pick(pids), () => wait(pauseMs));
      },
    }));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    removeEventListener("unload", this.#killAll);
    const ends = [...this.#children.values()].map(({ status }) => status);
    this.#killAll();
    await Promise.all(ends);
    await this.#server.shutdown();
  }

  readonly #replace = (pid: number): Promise<void> => {
    this.#kill(pid);
    this.#start();
    return Promise.resolve();
  };

  readonly #pause = async (pid: number, wait: () => Promise<void>): Promise<void> => {
    this.#signal(pid, "SIGSTOP");
    await wait();
    this.#signal(pid, "SIGCONT");
  };

  /** For a program that exits in the middle, too: they would go on without it. */
  readonly #killAll = (): void => {
    for (const pid of [...this.#children.keys()]) this.#kill(pid);
  };

  #kill(pid: number): void {
    this.#signal(pid, "SIGKILL");
    this.#children.delete(pid);
  }

  #signal(pid: number, signal: Deno.Signal): void {
    try {
      this.#children.get(pid)?.kill(signal);
    } catch (error) {
      // It ended a moment ago, as all do at once when somebody presses Ctrl-C. The others must get theirs.
      if (!(error instanceof TypeError) && !(error instanceof Deno.errors.NotFound)) throw error;
    }
  }

  #start(): void {
    const { hostname, port } = this.#server.addr;
    const child = new Deno.Command(Deno.execPath(), {
      args: [
        ...["run", "--quiet", "--no-prompt", "--no-check", "--allow-net", PROGRAM],
        ...[`http://${hostname}:${port}/`, `${TTL_MS}`, this.#servers],
      ],
      stdin: "null",
      stdout: "null",
    }).spawn();
    this.#children.set(child.pid, child);
    void child.status.then(({ code }) => {
      if (this.#children.delete(child.pid)) this.surprises.push(`client ${child.pid} ended with ${code}`);
    });
  }
}
