/**
 * What malformed requests, and watches that nobody reads, do to a leader at its HTTP port: its answers, its memory, and
 * what a client of the native port notices. Linux only.
 *
 *     deno run -A bench/http_strangers.ts [--requests 10000] [--watches 1000] [--value-bytes 1000]
 *
 * @module
 */
import { parseArgs } from "@std/cli/parse-args";
import { DEFAULT_LIMITS } from "../src/config/mod.ts";
import { withCluster } from "../tests/chaos/cluster.ts";
import { sleep } from "../tests/chaos/waiting.ts";
import { repeat } from "./repetition.ts";

const HOST = "127.0.0.1";
/** With the watches these stay below `http_connections`, so that none is closed to make room. */
const AT_ONCE = 4;
const SLOW_BODIES = 8;
const CHANGE_EVERY_MS = 100;
const PUT_EVERY_MS = 10;
const REST_MS = 15_000;
/** Longer than a node waits for a body. */
const ANSWER_LIMIT_MS = 40_000;
/** A watch of the key `["a"]`. */
const WATCH = "\x0a\x05\x0a\x03\x02a\x00";
const CALLS = ["/", "/kv/snapshot_read", "/kv/atomic_write", "/kv/watch"];

/** Sends requests byte by byte as they are given, which `fetch` would refuse to do. */
class Stranger {
  /** How often each kind of request got each answer. */
  readonly answers = new Map<string, number>();

  constructor(readonly port: number, readonly databaseId: string) {}

  request(line: string, body: string, headers = {}): string {
    const lines = Object.entries({
      host: "localhost",
      authorization: "Bearer x",
      "x-denokv-version": 3,
      "x-denokv-database-id": this.databaseId,
      "content-length": body.length,
      ...headers,
    }).map(([name, value]) => `${name}: ${value}\r\n`);
    return `${line} HTTP/1.1\r\n${lines.join("")}\r\n${body}`;
  }

  /** Reads the status of the answer and nothing more. The caller closes the connection. */
  async send(kind: string, request: string): Promise<Deno.Conn> {
    const connection = await Deno.connect({ hostname: HOST, port: this.port });
    await connection.write(new TextEncoder().encode(request));
    if (kind === "half-sent body") await connection.closeWrite();
    const start = new Uint8Array("HTTP/1.1 200".length);
    const { promise, resolve } = Promise.withResolvers<string>();
    const timer = setTimeout(resolve, ANSWER_LIMIT_MS, "no answer");
    connection.read(start).catch(() => null).then((count) => {
      resolve(count === null ? "closed" : new TextDecoder().decode(start.subarray(-3)));
    });
    const name = `${kind}: ${await promise}`;
    clearTimeout(timer);
    this.answers.set(name, (this.answers.get(name) ?? 0) + 1);
    return connection;
  }

  /** The kind and the text of the malformed request with this number. */
  malformed(number: number): [string, string] {
    const call = CALLS[number % CALLS.length];
    const post = `POST ${call}`;
    // Its first field claims more bytes than follow.
    const body = `\x0a\x7f${number}`;
    const all: [string, string][] = [
      ["malformed body", this.request(post, body)],
      ["wrong version", this.request(post, WATCH, { "x-denokv-version": number + 4 })],
      ["wrong length", this.request(post, body, { "content-length": -number })],
      ["too long", this.request(post, body, { "content-length": 1e9 })],
      ["wrong method", this.request(`PUT ${call}`, body)],
      ["half-sent body", this.request(post, body, { "content-length": 1_000 })],
      ["no HTTP", `\0${body}\r\n\r\n`],
    ];
    return all[number % all.length] as [string, string];
  }
}

/** VmRSS is what the process has now, VmHWM the most that it ever had. */
function memoryMb(pid: number, name: "VmRSS" | "VmHWM"): number {
  const status = Deno.readTextFileSync(`/proc/${pid}/status`);
  return Math.round(Number(new RegExp(`${name}:\\s+(\\d+)`).exec(status)?.[1]) * 1024 / 1e6);
}

async function main(requestCount: number, watchCount: number, valueBytes: number): Promise<void> {
  Deno.env.set("DENO_KV_ACCESS_TOKEN", "any-token-will-do");
  await withCluster({ hasHttp: true }, async (cluster) => {
    // All come from one address here, and a node would close half of the watches for that.
    await cluster.terminateAll();
    const limits = `\n[limits]\nconnections_per_address = ${DEFAULT_LIMITS.httpConnections}\n`;
    for (const { id } of cluster.nodes) {
      Deno.writeTextFileSync(`${cluster.directory}/node-${id}.toml`, limits, { append: true });
    }
    await cluster.startAll();
    const { id, pid, address: { httpPort = 0 } } = cluster.node(await cluster.waitForLeader());
    const url = `http://${HOST}:${httpPort}`;
    const exchange = {
      method: "POST",
      headers: { authorization: "Bearer x" },
      body: '{"supportedVersions":[3]}',
    };
    const stranger = new Stranger(httpPort, (await (await fetch(url, exchange)).json()).databaseId);
    using client = cluster.client();
    using kv = await Deno.openKv(url);
    const say = async (when: string) => {
      const descriptors = [...Deno.readDirSync(`/proc/${pid}/fd`)].length;
      const memory = `${memoryMb(pid, "VmRSS")} MB, highest ${memoryMb(pid, "VmHWM")} MB`;
      console.log(`${when}: ${memory}, ${descriptors} descriptors, term ${(await cluster.status(id))?.term}`);
    };
    await say("before");

    const endPuts = repeat(PUT_EVERY_MS, () => client.put("native", "well"));
    const watches: Deno.Conn[] = [];
    while (watches.length < watchCount) {
      watches.push(await stranger.send("watch", stranger.request("POST /kv/watch", WATCH)));
    }
    // Without changes nothing would pile up for the watches.
    const endChanges = repeat(CHANGE_EVERY_MS, () => kv.set(["a"], new Uint8Array(valueBytes)));
    const slow = stranger.request("POST /kv/atomic_write", "x", { "content-length": 1_000 });
    let next = 0;
    await Promise.all([
      ...Array.from({ length: SLOW_BODIES }, async () => (await stranger.send("slow body", slow)).close()),
      ...Array.from({ length: AT_ONCE }, async () => {
        while (next < requestCount) (await stranger.send(...stranger.malformed(next++))).close();
      }),
    ]);
    await say("with the watches");
    console.log(`changes of the watched key: ${await endChanges()}`);
    for (const watch of watches) watch.close();
    console.log(`puts at the native port: ${await endPuts()}`);
    await sleep(REST_MS);
    await say(`${REST_MS / 1_000} s after`);
    for (const [name, count] of [...stranger.answers].sort()) console.log(`${name} × ${count}`);
  });
}

if (import.meta.main) {
  const given = parseArgs(Deno.args, { string: ["requests", "watches", "value-bytes"] });
  await main(
    Number(given.requests ?? 10_000),
    Number(given.watches ?? 1_000),
    Number(given["value-bytes"] ?? 1_000),
  );
}
