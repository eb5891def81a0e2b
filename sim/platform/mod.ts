/**
 * The simulated platform: virtual clocks, disks, network and processes.
 *
 * @module
 */
export { type DiskFaults, type DiskOperation, SimDisk } from "./disk.ts";
export { MAX_WALL_SKEW_MS, SIM_EPOCH_MS, WallClock } from "./wall_clock.ts";
export { HEALTHY_NETWORK, type HostId, Network, type NetworkConditions, type Transit } from "./network.ts";
export { Random } from "./random.ts";
export { Streams, type WriteInterceptor } from "./streams.ts";
export { EventQueue } from "./event_queue.ts";
export { imageDirectory, type SimDirectory } from "./disk_names.ts";
export { LocalClock } from "./local_clock.ts";
export { Process } from "./process.ts";
export { Stream } from "./stream.ts";
