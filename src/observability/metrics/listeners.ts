/**
 * What goes on at the ports of a node: who comes, who is turned away, and how much memory they take.
 *
 * @module
 */
import { counter, type DoorCounts, type Doors, type Family, gauge, type ShareReport } from "./families.ts";

export function familiesOfDoors(doors: Doors): Family[] {
  const samples = (valueOf: (counts: DoorCounts) => number) =>
    Object.entries(doors).map(([port, counts]) => ({ labels: { listener: port }, value: valueOf(counts) }));
  return [
    {
      ...gauge("drafty_open_connections", "Number of open connections.", 0),
      samples: samples(({ open }) => open),
    },
    {
      ...gauge(
        "drafty_pending_connections",
        "Open connections that have not yet sent a complete message.",
        0,
      ),
      samples: samples((counts) => counts.new),
    },
    {
      ...counter("drafty_connections_accepted_total", "Connections accepted.", 0),
      samples: samples(({ accepted }) => accepted),
    },
    {
      ...counter("drafty_connections_closed_total", "Connections closed by a limit or timeout.", 0),
      samples: Object.entries(doors).flatMap(([port, { closed }]) =>
        Object.entries(closed).map(([cause, value]) => ({ labels: { listener: port, reason: cause }, value }))
      ),
    },
  ];
}

export function familiesOfMemory(shares: readonly ShareReport[]): Family[] {
  return [
    {
      ...gauge("drafty_memory_pool_used_bytes", "Memory in use in each connection memory pool.", 0),
      samples: shares.map(({ share, bytes }) => ({ labels: { pool: share }, value: bytes })),
    },
    {
      ...gauge("drafty_memory_pool_limit_bytes", "Capacity of each connection memory pool.", 0),
      samples: shares.map(({ share, limitBytes }) => ({ labels: { pool: share }, value: limitBytes })),
    },
  ];
}
