/**
 * Opens the ports of a node. The errors say what to do.
 *
 * @module
 */
import { DraftyError } from "../../../../packraft/mod.ts";
import { isLoopback, type Port, type Ports } from "../../../node/mod.ts";
import type { Traffic } from "../../../observability/metrics/mod.ts";
import type { MemberAddress } from "../../../raft/mod.ts";
import { AcceptingPort } from "./accepting_port.ts";
import { isAddress, type Lookup, systemLookup } from "./host_names.ts";
import { closeQuietly } from "./socket_stream.ts";

const RANGE_PATH = "/proc/sys/net/ipv4/ip_local_port_range";
const RESERVED_PATH = "/proc/sys/net/ipv4/ip_local_reserved_ports";

export type ListenErrorCode =
  | "cannotListen"
  | "portInUse"
  /** The same node already runs and has the port. */
  | "alreadyRuns"
  /** The host name has no address here, or the address belongs to another machine. */
  | "foreignAddress"
  /** Others could reach the node, and nothing would stop them. */
  | "exposed";

/** A port cannot be opened. The address has to change. */
export class ListenError extends DraftyError {
  override readonly name: string = "ListenError";
  override readonly code: ListenErrorCode;
  override readonly fault = "operator";

  constructor(message: string, code: ListenErrorCode = "cannotListen") {
    super(message);
    this.code = code;
  }
}

/** Another process has the port. */
export class PortInUseError extends ListenError {
  override readonly name = "PortInUseError";
  override readonly code = "portInUse";
}

/** The address belongs to another machine. */
class ForeignAddressError extends ListenError {
  override readonly name = "ForeignAddressError";
  override readonly code = "foreignAddress";
}

type Purpose = "peer" | "client" | "http";

/**
 * A closed connection keeps its port for a minute, and nobody can listen there meanwhile. A node that was away meets
 * this if its port is one that the system gives to outgoing connections.
 */
const HELD_LIMIT_MS = 120_000;
const HELD_PAUSE_MS = 500;

/** A port that counts the bytes of its connections. */
export interface CountingPort extends Port {
  readonly traffic: Traffic;
}

export interface OpenPorts extends Ports {
  readonly peer: CountingPort;
  readonly client: CountingPort;
}

/** Makes a port of what is open at all its addresses. */
export type MakePort = (listeners: readonly Deno.TcpListener[]) => CountingPort;

const withoutTls: MakePort = (listeners) => new AcceptingPort(listeners);

export function closePorts({ peer, client }: Ports): void {
  for (const port of [peer, client]) port.close(() => {});
}

/**
 * Opens both ports at all addresses of the host. Calls `tell` with what a person should know about them, and `approve`
 * with the addresses before anything is opened; it throws if the node may not listen there.
 */
export async function openPorts(
  { host, peerPort, clientPort }: MemberAddress,
  tell: (sentence: string) => void,
  lookup: Lookup = systemLookup,
  makePort: MakePort = withoutTls,
  approve: (addresses: readonly string[]) => void = () => {},
): Promise<OpenPorts> {
  const addresses = await addressesToListenAt(host, tell, lookup);
  approve(addresses);
  const warning = portWarning({ peerPort, clientPort });
  if (warning !== undefined) tell(warning);
  const open = async (port: number, purpose: Purpose) => {
    const listeners = await listenAtAll(addresses, port, purpose, tell);
    try {
      return makePort(listeners);
    } catch (error) {
      for (const listener of listeners) closeQuietly(listener);
      throw error;
    }
  };
  const peer = await open(peerPort, "peer");
  try {
    return { peer, client: await open(clientPort, "client") };
  } catch (error) {
    peer.close(() => {});
    throw error;
  }
}

async function addressesToListenAt(
  host: string,
  tell: (sentence: string) => void,
  lookup: Lookup,
): Promise<readonly string[]> {
  if (isAddress(host)) return [host];
  const addresses = await lookup(host).catch((error) => {
    throw new ListenError(
      `the name ${host} of this node has no address here (${reasonOf(error)}): add it to /etc/hosts, ` +
        "or say where to listen",
      "foreignAddress",
    );
  });
  if (host !== "localhost" && addresses.every(isLoopback)) {
    tell(
      `listens at ${
        addresses.join(" and ")
      } only, for that is what ${host} is here (/etc/hosts): other machines do not ` +
        "find it there. Give the name its real address, or listen everywhere, at 0.0.0.0",
    );
  }
  return addresses;
}

/**
 * Listens at all addresses of a name. Some may not exist on this machine (IPv6 can be off, for example), so one that
 * works is enough.
 */
async function listenAtAll(
  addresses: readonly string[],
  port: number,
  purpose: Purpose,
  tell: (sentence: string) => void,
): Promise<Deno.TcpListener[]> {
  const listeners: Deno.TcpListener[] = [];
  let foreign: ForeignAddressError | undefined;
  try {
    for (const address of addresses) {
      try {
        listeners.push(await listenWhenFree(address, port, purpose, tell));
      } catch (error) {
        if (!(error instanceof ForeignAddressError)) throw error;
        foreign = error;
      }
    }
    if (listeners.length === 0 && foreign !== undefined) throw foreign;
    return listeners;
  } catch (error) {
    for (const listener of listeners) closeQuietly(listener);
    throw error;
  }
}

/** Waits for a port on which nobody listens although the system reports it as in use. */
async function listenWhenFree(
  address: string,
  port: number,
  purpose: Purpose,
  tell: (sentence: string) => void,
): Promise<Deno.TcpListener> {
  const untilMs = performance.now() + HELD_LIMIT_MS;
  for (let hasTold = false;; hasTold = true) {
    try {
      return listenOn(address, port, purpose);
    } catch (error) {
      const isHeld = error instanceof PortInUseError && !await isListenedOn(address, port);
      if (!isHeld || performance.now() > untilMs) throw error;
    }
    if (!hasTold) {
      tell(
        `waits for ${purpose}_port ${port} on ${address}: nobody listens there, but connections that were closed hold it ` +
          "for up to a minute. A port below those for outgoing connections is never held",
      );
    }
    await new Promise((resolve) => setTimeout(resolve, HELD_PAUSE_MS));
  }
}

async function isListenedOn(address: string, port: number): Promise<boolean> {
  try {
    const connection = await Deno.connect({ hostname: address, port });
    const { localAddr } = connection;
    closeQuietly(connection);
    return localAddr.port !== port; // else it is connected to itself
  } catch {
    return false;
  }
}

export function listenOn(host: string, port: number, purpose: Purpose): Deno.TcpListener {
  try {
    return Deno.listen({ hostname: host, port });
  } catch (error) {
    throw listenErrorOf(error, host, port, purpose);
  }
}

/** The error to show when the system refuses to open the port. */
export function listenErrorOf(error: unknown, host: string, port: number, purpose: Purpose): ListenError {
  if (error instanceof ListenError) return error;
  const address = `${purpose}_port ${port} on ${host}`;
  if (error instanceof Deno.errors.AddrInUse) {
    return new PortInUseError(
      `${address} is in use: stop what listens there, or give this node another ${purpose}_port`,
    );
  }
  if (error instanceof Deno.errors.AddrNotAvailable) {
    return new ForeignAddressError(
      `${address} cannot be opened: this machine does not have that address. If others find the node there all the ` +
        "same, say where to listen",
    );
  }
  const fix = error instanceof Deno.errors.NotCapable
    ? "let the program use the network"
    : "give an address of this machine and a free port";
  return new ListenError(`${address} cannot be opened: ${reasonOf(error)}; ${fix}`);
}

function reasonOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

/** First and last, both inclusive. */
type Range = readonly [number, number];

interface OutgoingPorts {
  readonly given: Range;
  /** Ports in this range that the system never gives out. */
  readonly reserved: readonly Range[];
}

/**
 * The ports that the system gives to outgoing connections. A node should not use one of them: while the node is down,
 * any program of the machine may get its port.
 *
 * A warning if the ports of a node are badly chosen.
 */
export function portWarning(
  { peerPort, clientPort }: Pick<MemberAddress, "peerPort" | "clientPort">,
  outgoing = outgoingPorts(),
): string | undefined {
  if (outgoing === undefined) return undefined;
  const { given, reserved } = outgoing;
  const taken = [peerPort, clientPort].filter((port) =>
    isIn(given, port) && !reserved.some((range) => isIn(range, port))
  );
  if (taken.length === 0) return undefined;
  const ports = taken.length === 1 ? `port ${taken[0]} is` : `ports ${taken.join(" and ")} are`;
  return `${ports} among those that the system gives to outgoing connections (${
    given.join(" to ")
  }): while this node ` +
    `is down another program may take them. Choose ports below ${given[0]}, or reserve them: ` +
    `sysctl net.ipv4.ip_local_reserved_ports=${taken.join(",")}`;
}

function isIn([first, last]: Range, port: number): boolean {
  return port >= first && port <= last;
}

/**
 * The range as the system reports it, if this process may read it (Deno asks for `--allow-all`). Else the default of
 * Linux.
 */
function outgoingPorts(): OutgoingPorts | undefined {
  if (Deno.build.os !== "linux") return undefined;
  try {
    const [first = 0, last = 0] = Deno.readTextFileSync(RANGE_PATH).trim().split(/\s+/).map(Number);
    return { given: [first, last], reserved: rangesOf(Deno.readTextFileSync(RESERVED_PATH)) };
  } catch {
    return { given: [32_768, 60_999], reserved: [] };
  }
}

/** Reads the format of the system: `8080,9000-9010`. */
export function rangesOf(text: string): Range[] {
  return text.trim().split(",").filter((part) => part !== "").map((part) => {
    const [first = 0, last = first] = part.split("-").map(Number);
    return [first, last];
  });
}
