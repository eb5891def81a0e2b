/**
 * The simulated platform: virtual clocks, disks, network and processes.
 *
 * @module
 */
export { type DiskFaults, type DiskOperation, SimDisk } from "./disk.ts";
export { BEGINNING_MS, WallClock, WRONG_BY_MS } from "./wall_clock.ts";
export { CALM_NETWORK, type End, Network, type NetworkDials } from "./network.ts";
export { Random } from "./random.ts";
export { Streams, type WriteWatch } from "./streams.ts";
export { EventQueue } from "./event_queue.ts";
export { imageOf, type SimDirectory } from "./disk_names.ts";
export { LocalClock } from "./local_clock.ts";
export { Process } from "./process.ts";
export { Stream } from "./stream.ts";
