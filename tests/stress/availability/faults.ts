/**
 * Slow disks and slow links for any program.
 *
 * @module
 */
import { connect, createServer, type Socket } from "node:net";
import { fileURLToPath } from "node:url";
import { run } from "../../../bench/suite/measurement.ts";

export const HOST = "127.0.0.1";
export const PROXY_HOST = "127.0.0.2";
/** An fsync delay that outlasts any run. */
export const HUNG_MS = 1e9;

/** Compiles the program that a `Disk` in this folder needs. */
export async function buildSlowFsync(folder: string): Promise<void> {
  const source = fileURLToPath(new URL("slow_fsync.c", import.meta.url));
  await run("cc", ["-pthread", "-o", `${folder}/slow_fsync`, source]);
}

/** Controls the fsyncs of a process that was started through `wrapper`. */
export class Disk {
  readonly wrapper: readonly string[];
  readonly #controlPath: string;
  readonly #countPath: string;

  constructor(folder: string) {
    this.#controlPath = Deno.makeTempFileSync({ dir: folder });
    this.#countPath = Deno.makeTempFileSync({ dir: folder });
    this.wrapper = [`${folder}/slow_fsync`, this.#controlPath, this.#countPath];
    this.setDelay(0);
  }

  setDelay(delayMs: number, percent = 100): void {
    Deno.writeTextFileSync(`${this.#controlPath}.new`, `${delayMs} ${percent}`);
    Deno.renameSync(`${this.#controlPath}.new`, this.#controlPath);
  }

  get delayedCount(): number {
    return Deno.statSync(this.#countPath).size;
  }
}

/** Forwards a port of `PROXY_HOST` to the same port of `HOST`. It adds latency without limiting the bandwidth. */
export function startProxy(port: number, roundTripMs: number): Disposable {
  const sockets = new Set<Socket>();
  const later = (action: () => void) => setTimeout(action, roundTripMs / 2);
  const forward = (from: Socket, to: Socket) => {
    sockets.add(from);
    from.setNoDelay().on("error", () => {}) // "close" follows
      .on("data", (chunk) => later(() => to.write(chunk)))
      .on("close", () => sockets.delete(from) && later(() => to.end()));
  };
  const server = createServer((incoming) => {
    const outgoing = connect(port, HOST);
    forward(incoming, outgoing);
    forward(outgoing, incoming);
  }).listen(port, PROXY_HOST);
  return {
    [Symbol.dispose]() {
      server.close();
      for (const socket of sockets) socket.destroy();
      sockets.clear();
    },
  };
}
