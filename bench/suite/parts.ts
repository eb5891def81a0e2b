/**
 * The parts of the suite, in run order.
 *
 * @module
 */
import { measureConnect } from "./connect_part.ts";
import { checkEtcdInstalled } from "./etcd_cluster.ts";
import { compareWithEtcd } from "./etcd_part.ts";
import { measureFailover } from "./failover_part.ts";
import type { Part } from "./measurements.ts";
import { measureFloor } from "./floor_part.ts";
import { measureFollowerDown } from "./follower_down_part.ts";
import { measureKeys } from "./keys_part.ts";
import { measureLoads } from "./load_part.ts";
import { measureMemory } from "./memory_part.ts";
import { measureMicro } from "./micro_part.ts";
import { measureNetwork } from "./network_part.ts";
import { measureOneShot } from "./one_shot_part.ts";
import { checkGoInstalled } from "./programs.ts";
import { measureRanges } from "./ranges_part.ts";
import { measureRestarts } from "./recovery_part.ts";
import { measureSimulator } from "./sim_part.ts";
import { measureTls } from "./tls_part.ts";
import { measureValues } from "./values_part.ts";
import { measureVersion } from "./version_part.ts";

export const PARTS: readonly Part[] = [
  { name: "load", description: "put and get, 1 to 1,024 in flight", run: measureLoads },
  { name: "floor", description: "puts compared with an I/O-only baseline", run: measureFloor },
  {
    name: "network",
    description: "puts with 0.5 and 5 ms between the nodes",
    problem: checkGoInstalled,
    run: measureNetwork,
  },
  { name: "tls", description: "puts and gets with and without TLS", run: measureTls },
  { name: "one-shot", description: "clients that connect for each request", run: measureOneShot },
  { name: "values", description: "values of 128 B to 64 KiB", run: measureValues },
  { name: "keys", description: "small and large key counts", run: measureKeys },
  {
    name: "ranges",
    description: "100-key range reads under write load, compared with etcd",
    run: measureRanges,
  },
  { name: "follower-down", description: "puts with a follower down", run: measureFollowerDown },
  { name: "memory", description: "resident memory of the leader", run: measureMemory },
  {
    name: "failover",
    description: "downtime after the leader is killed",
    firstRoundOnly: true,
    run: measureFailover,
  },
  {
    name: "recovery",
    description: "restart from the log and from a snapshot; puts during a snapshot",
    firstRoundOnly: true,
    run: measureRestarts,
  },
  { name: "connect", description: "Deno.openKv, compared with a stub store and SQLite", run: measureConnect },
  { name: "micro", description: "codec and Raft core microbenchmarks", run: measureMicro },
  { name: "sim", description: "speed of the simulator", run: measureSimulator },
  { name: "version", description: "drafty --version", firstRoundOnly: true, run: measureVersion },
];

/** Runs only on request. */
export const ETCD_PART: Part = {
  name: "etcd",
  description: "the same workloads on drafty and etcd",
  problem: checkEtcdInstalled,
  run: compareWithEtcd,
};
