/**
 * Free ports for nodes that run for a short time, in a demo or a test.
 *
 * @module
 */
import { MAX_PORT } from "../../../../packraft/mod.ts";
import { ListenError } from "./listen.ts";

/** Below the ports of outgoing connections: one of those could take the port of a node that is about to come back. */
const USUAL_PORTS = "10000-30000";
/** `fetch` and browsers refuse this port, and no higher one. A node with its HTTP port there could not be reached. */
const BLOCKED_PORT = 10_080;

/**
 * Finds ports on which nobody listens. It opens all of them before it closes one, so that they differ.
 *
 * Programs that run side by side can have separate ranges, as in `DRAFTY_PORTS=10000-14999`. Then none takes the port
 * of another program's node that is down for a moment.
 */
export function freePorts(host: string, count: number): number[] {
  const range = portsOfItsOwn() || USUAL_PORTS;
  const [, lowest = 0, highest = 0] = /^(\d+)-(\d+)$/.exec(range)?.map(Number) ?? [];
  if (lowest < 1 || lowest > highest || highest > MAX_PORT) {
    throw new ListenError(
      `DRAFTY_PORTS is ${
        JSON.stringify(range)
      }; specify a range within 1-${MAX_PORT}, such as ${USUAL_PORTS}`,
    );
  }
  const listeners: Deno.TcpListener[] = [];
  let port = lowest + Math.floor(Math.random() * (highest - lowest) / 2);
  while (listeners.length < count) {
    if (port === BLOCKED_PORT) port++;
    if (port > highest) {
      throw new ListenError(`no free ports up to ${highest}; end some programs that listen`);
    }
    try {
      listeners.push(Deno.listen({ hostname: host, port: port++ }));
    } catch (error) {
      if (!(error instanceof Deno.errors.AddrInUse)) throw error;
    }
  }
  const ports = listeners.map((listener) => listener.addr.port);
  for (const listener of listeners) listener.close();
  return ports;
}

/** The range from the environment, if this program may read it. */
function portsOfItsOwn(): string | undefined {
  const { state } = Deno.permissions.querySync({ name: "env", variable: "DRAFTY_PORTS" });
  return state === "granted" ? Deno.env.get("DRAFTY_PORTS") : undefined;
}
