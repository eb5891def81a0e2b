/**
 * What a scenario does to the time of day on its machines.
 *
 * @module
 */
import { BEGINNING_MS } from "../../platform/virtual/wall_clock.ts";
import { formatDuration } from "../../replica/durations.ts";
import type { World } from "../world.ts";

/** Longer than a scenario takes, so that the true time does not make up for it. */
const LEAST_OFF_MS = 120_000;

export class StageWallClocks {
  readonly #world: World;

  constructor(world: World) {
    this.#world = world;
  }

  /** Sets all clocks wrong to one side. The seed says how far: one by years, the others by less than an hour. */
  set(side: "ahead" | "behind"): void {
    const { machines, queue: { nowMs }, trace } = this.#world;
    for (const { id, wallClock } of machines) {
      const offMs = () => (wallClock.nowMs - BEGINNING_MS - nowMs) * (side === "ahead" ? 1 : -1);
      while (offMs() < LEAST_OFF_MS) wallClock.step();
      trace.say(
        nowMs,
        () => `node ${id} has its clock set: it is ${formatDuration(offMs())} ${side}`,
        "deed",
      );
    }
  }
}
