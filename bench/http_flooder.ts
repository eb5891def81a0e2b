/**
 * Floods the HTTP port of a node on this machine until it is killed; `http_floods.ts` starts it.
 *
 * @module
 */
import { concat } from "@std/bytes";
import { DeafClients, listOf } from "../tests/chaos/non_reading_clients.ts";
import {
  endlessRequest,
  NO_WINDOW_FRAME,
  PING_FRAME,
  PREFACE,
  requestFrames,
  resetFrame,
} from "../tests/chaos/http2_frames.ts";
import { sleep } from "../tests/chaos/waiting.ts";
import { writeAll } from "./floor/bytes.ts";

/** A node without tokens takes whoever comes through a proxy for a stranger. */
const STRANGER = { forwarded: "for=x" };
/** As many as a connection of HTTP/2 may have at once. */
const REQUESTS = 200;
const GATHER_MS = 200;
const WAVE_MS = 800;

const times = (count: number, make: (number: number) => Uint8Array) =>
  concat(Array.from({ length: count }, (_, number) => make(number)));
const probe = (number: number) => requestFrames(number, "/healthz", STRANGER);

/** What each connection sends in a wave. */
export const FLOODS: Readonly<Record<string, (clients: DeafClients) => Uint8Array>> = {
  "requests": () => concat([PREFACE, times(REQUESTS, probe)]),
  "resets": () => concat([PREFACE, times(REQUESTS, (number) => concat([probe(number), resetFrame(number)]))]),
  "pings": () => concat([PREFACE, times(20_000, () => PING_FRAME)]),
  "empty": () => concat([PREFACE, NO_WINDOW_FRAME, endlessRequest("/healthz", STRANGER, 100_000)]),
  "pipelined": () =>
    new TextEncoder().encode("GET /healthz HTTP/1.1\r\nhost: x\r\nforwarded: for=x\r\n\r\n".repeat(2_000)),
  "gets": (clients) => concat([PREFACE, times(REQUESTS, (number) => clients.framesOf(listOf(1), number))]),
};

/** All connect first, so that the pace at which a node accepts them does not spread their bytes. */
async function sendWave(port: number, count: number, bytes: Uint8Array): Promise<void> {
  using stack = new DisposableStack();
  const connections: Deno.Conn[] = [];
  while (connections.length < count) connections.push(stack.use(await Deno.connect({ port })));
  await sleep(GATHER_MS);
  // The node may close them.
  for (const connection of connections) {
    void Promise.allSettled([writeAll(connection, bytes), drain(connection)]);
  }
  await sleep(WAVE_MS);
}

const SINK = new Uint8Array(64 * 1024);

async function drain(connection: Deno.Conn): Promise<void> {
  while (await connection.read(SINK) !== null);
}

if (import.meta.main) {
  const [name = "", port, count] = Deno.args;
  const bytes = FLOODS[name]?.(await DeafClients.at(Number(port)));
  while (bytes !== undefined) await sendWave(Number(port), Number(count), bytes);
}
