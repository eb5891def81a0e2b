/**
 * What an event of the simulator costs: three nodes and three clients in a world without faults.
 *
 *     deno run -A bench/simulated_events.ts
 *
 * Time is measured in short slices, and what counts is the quick ones: those in which the machine did nothing else. So
 * two versions can be compared on a busy machine too; run them in turns. `drafty sim` shows the speed of whole seeds.
 *
 * @module
 */
import { CALM_NETWORK } from "../src/platform/virtual/network.ts";
import { NO_FAULTS, settingsOf } from "../src/sim/settings.ts";
import { World } from "../src/sim/world.ts";

const WORLDS = 26;
/** Until then the code becomes fast. */
const WARM_WORLDS = 13;
const SLICES = 160;
const SLICE_MS = 250;
const CALM = {
  nodes: 3,
  spares: 0,
  clients: 3,
  storeClients: 0,
  keys: 3,
  thinkMs: 300,
  inFlight: 1,
  heartbeatMs: 100,
  electionTimeoutMs: { min: 600, max: 1_200 },
  lingerMs: 10_000,
  maxAppendBytes: 1_000_000,
  maxInflightAppends: 64,
  segmentBytes: 65_536,
  snapshotAfterBytes: 30_000,
  snapshotChunkBytes: 100_000,
  keptLogBytes: 100_000,
  shortWrite: 0,
  hasBegun: true,
  network: CALM_NETWORK,
  faults: NO_FAULTS,
  ambush: 0,
};

/** In µs for each event, one for each slice. */
const costs: number[] = [];
for (let seed = 1; seed <= WORLDS; seed++) {
  const settings = settingsOf(seed, CALM);
  const world = new World({ seed, settings });
  for (let i = 0; i < settings.clients; i++) world.addClient().start();
  world.advance(3_000); // a leader is elected
  for (let i = 0; i < SLICES; i++) {
    const [startMs, eventsBefore] = [performance.now(), world.events];
    world.advance(SLICE_MS);
    const tookMs = performance.now() - startMs;
    if (seed > WARM_WORLDS) costs.push(tookMs * 1_000 / (world.events - eventsBefore));
  }
}
costs.sort((a, b) => a - b);
const told = [5, 10, 25, 50].map((percent) => {
  const cost = costs[Math.floor(costs.length * percent / 100)] ?? 0;
  return `p${percent} ${cost.toFixed(2)}`;
});
console.log(`µs for an event: ${told.join(", ")}`);
