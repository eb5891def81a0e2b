/**
 * Finds free ports for short-lived nodes in demos and tests.
 *
 * @module
 */
import { MAX_PORT } from "../../../packraft/mod.ts";
import { ListenError } from "./listen.ts";

/**
 * The range in which to look for free ports by default. It is below the ephemeral range, in which an outbound
 * connection could take the port of a restarting node.
 */
const DEFAULT_RANGE = "10000-30000";
/**
 * A port that is never returned, because `fetch` and browsers refuse to connect to it. It is the highest port
 * that they block.
 */
const BLOCKED_PORT = 10_080;

/**
 * The port after the last one that the previous search tried. The next search usually continues there,
 * because ports that were just returned may not be bound yet, and so still look free.
 */
let nextPort: number | undefined;

/**
 * Finds `count` distinct free ports.
 *
 * Give concurrent programs separate ranges, as in `DRAFTY_PORTS=10000-14999`, so that one cannot take the
 * port of another's restarting node.
 */
export function freePorts(host: string, count: number): number[] {
  const range = readRangeFromEnv() || DEFAULT_RANGE;
  const [, lowest = 0, highest = 0] = /^(\d+)-(\d+)$/.exec(range)?.map(Number) ?? [];
  if (lowest < 1 || lowest > highest || highest > MAX_PORT) {
    throw new ListenError(
      `DRAFTY_PORTS is ${
        JSON.stringify(range)
      }; specify a range within 1-${MAX_PORT}, such as ${DEFAULT_RANGE}`,
    );
  }
  const listeners: Deno.TcpListener[] = [];
  // Start in the lower half of the range. The search only goes up, so it then has at least half the range to
  // try.
  const middle = (lowest + highest) / 2;
  let port = nextPort ?? lowest + Math.floor(Math.random() * (middle - lowest));
  if (port < lowest || port > middle) port = lowest;
  while (listeners.length < count) {
    if (port === BLOCKED_PORT) port++;
    if (port > highest) {
      throw new ListenError(
        `no free ports up to ${highest}; free some, or set DRAFTY_PORTS to another range`,
      );
    }
    try {
      listeners.push(Deno.listen({ hostname: host, port: port++ }));
    } catch (error) {
      if (!(error instanceof Deno.errors.AddrInUse)) throw error;
    }
  }
  nextPort = port;
  const ports = listeners.map((listener) => listener.addr.port);
  for (const listener of listeners) listener.close();
  return ports;
}

function readRangeFromEnv(): string | undefined {
  const { state } = Deno.permissions.querySync({ name: "env", variable: "DRAFTY_PORTS" });
  return state === "granted" ? Deno.env.get("DRAFTY_PORTS") : undefined;
}
