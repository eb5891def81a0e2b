/**
 * Modules of Node, loaded when they are used. Only a node with TLS needs them: no command should wait for that.
 *
 * @module
 */

export function builtIn(name: `node:${string}`): unknown {
  return Reflect.get(globalThis, "process").getBuiltinModule(name);
}
