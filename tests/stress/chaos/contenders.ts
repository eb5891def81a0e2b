/**
 * Client processes that contend for a lock, and the faults that can be injected into them.
 *
 * @module
 */
import { fileURLToPath } from "node:url";
import type { Fault, Wait } from "./faults.ts";
import type { FencedResource } from "./fenced_resource.ts";

const PROGRAM = fileURLToPath(new URL("contender.ts", import.meta.url));
const TTL_MS = 2_000;
/** Longer than the TTL, so that a paused holder can lose the lock. */
const MAX_PAUSE_MS = 3 * TTL_MS;
const GRANT_TIMEOUT_MS = 60_000;

export class Contenders implements AsyncDisposable {
  readonly unexpectedExits: string[] = [];
  /** The fenced writes that the cluster has rejected, as the clients report them. */
  rejectedWrites = 0;
  readonly #resource: FencedResource;
  readonly #server: Deno.HttpServer<Deno.NetAddr>;
  readonly #servers: string;
  readonly #children = new Map<number, Deno.ChildProcess>();

  /** @param servers comma-separated server addresses */
  constructor(count: number, servers: string, resource: FencedResource) {
    this.#servers = servers;
    this.#resource = resource;
    this.#server = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen: () => {} }, ({ url }) => {
      const { searchParams: query } = new URL(url);
      if (query.get("isRejected") === "true") this.rejectedWrites++;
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

  /** Faults for the nemesis. They must not run concurrently. */
  get faults(): readonly Fault[] {
    const allClients = () => Promise.resolve([...this.#children.keys()]);
    // Wait for the next grant, so that the target still holds the lock when the fault is injected.
    const holder = async (wait: Wait) => {
      const stopped = wait(GRANT_TIMEOUT_MS).then(() => undefined);
      const pid = await Promise.race([this.#resource.nextGrant(), stopped]);
      return pid === undefined ? [] : [pid];
    };
    return [
      { name: "kill the holder", weight: 2, choose: holder, inject: this.#replace },
      { name: "pause the holder", weight: 3, choose: holder, inject: this.#pause },
      { name: "kill a client", weight: 1, choose: allClients, inject: this.#replace },
      { name: "pause a client", weight: 1, choose: allClients, inject: this.#pause },
    ].map(({ name, weight, choose, inject }) => ({
      name,
      weight,
      inject: async (_cluster, random, wait) => {
        const pids = await choose(wait);
        const pauseMs = random.between(100, MAX_PAUSE_MS);
        if (pids.length > 0) await inject(random.pick(pids), () => wait(pauseMs));
      },
    }));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    removeEventListener("unload", this.#killAll);
    const exits = [...this.#children.values()].map(({ status }) => status);
    this.#killAll();
    await Promise.all(exits);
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

  /** Also runs on unload, so that an early exit leaves no orphans. */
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
      // The process has just exited, for example on Ctrl-C. The remaining ones must still be signalled.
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
      if (this.#children.delete(child.pid)) {
        this.unexpectedExits.push(`client ${child.pid} exited with code ${code}`);
      }
    });
  }
}
