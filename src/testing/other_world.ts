/**
 * Another time and other chance: code that reads a clock, or throws dice, behaves differently there.
 *
 * @module
 */

const LATER_MS = 86_400_000 * 400;

/** Runs `run` as if it were more than a year later, and with luck of another kind. */
export function inAnotherWorld<Result>(run: () => Result): Result {
  const { Date: ThisDate, Math: { random } } = globalThis;
  const { now } = performance;
  const laterMs = () => ThisDate.now() + LATER_MS;
  const LaterDate = new Proxy(ThisDate, {
    construct: (target, given) => Reflect.construct(target, given.length === 0 ? [laterMs()] : given),
    get: (target, name) => name === "now" ? laterMs : Reflect.get(target, name),
  });
  try {
    Reflect.set(globalThis, "Date", LaterDate);
    Math.random = () => 1 - random();
    performance.now = () => now.call(performance) + LATER_MS;
    return run();
  } finally {
    Reflect.set(globalThis, "Date", ThisDate);
    Math.random = random;
    performance.now = now;
  }
}
