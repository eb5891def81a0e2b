/**
 * The ports that the system gives to outgoing connections. A node should not use one of them: while the node is down,
 * any program of the machine may get its port.
 *
 * @module
 */
import type { MemberAddress } from "../../../raft/mod.ts";

const RANGE_PATH = "/proc/sys/net/ipv4/ip_local_port_range";
const RESERVED_PATH = "/proc/sys/net/ipv4/ip_local_reserved_ports";

/** First and last, both inclusive. */
type Range = readonly [number, number];

export interface OutgoingPorts {
  readonly given: Range;
  /** Ports in this range that the system never gives out. */
  readonly reserved: readonly Range[];
}

/** A warning if the ports of a node are badly chosen. */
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
