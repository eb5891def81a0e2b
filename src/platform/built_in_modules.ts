/**
 * Loads Node built-in modules on demand, because static imports would slow CLI startup.
 *
 * @module
 */

export function loadBuiltIn(name: `node:${string}`): unknown {
  return Reflect.get(globalThis, "process").getBuiltinModule(name);
}
