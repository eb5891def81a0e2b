/**
 * Patches the clocks and `Math.random` to expose nondeterministic code.
 *
 * @module
 */

/**
 * How far the altered clocks are ahead: 400 days and just over five hours, which changes the year, weekday,
 * hour and minute.
 */
const LATER_MS = 86_400_000 * 400 + 19_000_000;
const TEMPORAL_CLOCKS = [
  "instant",
  "zonedDateTimeISO",
  "plainDateTimeISO",
  "plainDateISO",
  "plainTimeISO",
] as const;

/** Calls `run` with the clocks over a year ahead and `Math.random` inverted. */
export function withAlteredEnvironment<Result>(run: () => Result): Result {
  const { Date: ThisDate, Math: { random } } = globalThis;
  const { now } = performance;
  const laterMs = () => ThisDate.now() + LATER_MS;
  const LaterDate = new Proxy(ThisDate, {
    construct: (target, values, newTarget) =>
      Reflect.construct(target, values.length === 0 ? [laterMs()] : values, newTarget),
    apply: () => new ThisDate(laterMs()).toString(),
    get: (target, name) => name === "now" ? laterMs : Reflect.get(target, name),
  });
  const clocks = ("Temporal" in globalThis ? TEMPORAL_CLOCKS : []).map((name) => ({
    name,
    read: Temporal.Now[name],
  }));
  try {
    for (const { name, read } of clocks) {
      Reflect.set(Temporal.Now, name, (zone?: string) => read(zone).add({ milliseconds: LATER_MS }));
    }
    Reflect.set(globalThis, "Date", LaterDate);
    Math.random = () => 1 - random();
    performance.now = () => now.call(performance) + LATER_MS;
    return run();
  } finally {
    for (const { name, read } of clocks) Reflect.set(Temporal.Now, name, read);
    Reflect.set(globalThis, "Date", ThisDate);
    Math.random = random;
    performance.now = now;
  }
}
