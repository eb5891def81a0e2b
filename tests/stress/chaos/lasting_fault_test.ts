/** A short run of the soak (`tests/stress/soak/main.ts`), with a peer that refuses connections. */
import { assertEquals } from "@std/assert";
import { Deployment } from "../soak/deployment.ts";
import { type Fault, FAULTS } from "../soak/faults.ts";
import { runFault } from "../soak/lasting_fault.ts";
import { findLeaks } from "../soak/usage.ts";
import { processProblem, testOnProcesses } from "../../support/registration.ts";

/** The leader dials with every heartbeat, so this packs minutes of failed connections into seconds. */
const HURRIED = ["env", "DRAFTY_CLUSTER_HEARTBEAT_MS=3", "DRAFTY_CLUSTER_ELECTION_TIMEOUT_MS=[1000,1200]"];

testOnProcesses("nothing grows while a peer is down, and service resumes when it returns", async () => {
  using deployment = await Deployment.create();
  const fault: Fault = {
    ...FAULTS["refusing-peer"]!,
    prepare(cluster) {
      for (const node of cluster.nodes) node.wrapper = HURRIED;
    },
  };
  const { usage, nodeDescriptors } = await runFault(deployment, fault, 12_000);
  // Resident memory takes longer to warm up, and the heartbeats inflate the CPU time.
  const leaks = findLeaks(usage, nodeDescriptors).filter((leak) => !leak.endsWith("privateMb"));
  assertEquals(leaks, [], JSON.stringify([nodeDescriptors, ...usage]));
}, Deno.build.os === "linux" ? processProblem : "needs Linux");
