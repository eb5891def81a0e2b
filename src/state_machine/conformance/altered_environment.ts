/**
 * Another time and other chance: code that reads a clock, or throws dice, behaves differently there.
 *
 * @module
 */

/** Another year, day of the week, hour and minute. */
const LATER_MS = 86_400_000 * 400 + 19_000_000;
const TEMPORAL_CLOCKS = [
  "instant",
  "zonedDateTimeISO",
  "plainDateTimeISO",
  "plainDateISO",
  "plainTimeISO",
] as const;

/** Runs `run` as if it were more than a year later, and with luck of another kind. */
export function inAnotherWorld<Result>(run: () => Result): Result {
  const { Date: ThisDate, Math: { random } } = globalThis;
  const { now } = performance;
  const laterMs = () => ThisDate.now() + LATER_MS;
  const LaterDate = new Proxy(ThisDate, {
    construct: (target, given, made) =>
      Reflect.construct(target, given.length === 0 ? [laterMs()] : given, made),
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
