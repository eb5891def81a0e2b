/**
 * What goes on at the ports of a node: who comes, who is turned away, and how much memory they take.
 *
 * @module
 */
import { counter, type DoorCounts, type Doors, type Family, gauge, type ShareReport } from "./families.ts";

export function familiesOfDoors(doors: Doors): Family[] {
  const samples = (valueOf: (counts: DoorCounts) => number) =>
    Object.entries(doors).map(([port, counts]) => ({ labels: { port }, value: valueOf(counts) }));
  return [
    {
      ...gauge("drafty_connections", "Open connections at a port.", 0),
      samples: samples(({ open }) => open),
    },
    {
      ...gauge("drafty_new_connections", "Those that have not sent anything whole.", 0),
      samples: samples((counts) => counts.new),
    },
    {
      ...counter("drafty_connections_accepted_total", "Connections that have come.", 0),
      samples: samples(({ accepted }) => accepted),
    },
    {
      ...counter("drafty_connections_closed_total", "Connections that a limit has closed.", 0),
      samples: Object.entries(doors).flatMap(([port, { closed }]) =>
        Object.entries(closed).map(([cause, value]) => ({ labels: { port, cause }, value }))
      ),
    },
  ];
}

export function familiesOfMemory(shares: readonly ShareReport[]): Family[] {
  return [
    {
      ...gauge("drafty_memory_share_bytes", "Memory that connections hold, by what it is for.", 0),
      samples: shares.map(({ share, bytes }) => ({ labels: { share }, value: bytes })),
    },
    {
      ...gauge("drafty_memory_share_limit_bytes", "The most that they may hold.", 0),
      samples: shares.map(({ share, limitBytes }) => ({ labels: { share }, value: limitBytes })),
    },
  ];
}
