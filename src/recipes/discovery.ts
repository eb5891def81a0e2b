/**
 * Service discovery: each process keeps a key under a common prefix, and the others watch that prefix.
 *
 * **Unstable**; see `docs/reference/stability.md`.
 *
 * @example
 * ```ts ignore
 * import { discover, register } from "@drafty/drafty/recipes/discovery";
 *
 * const stop = new AbortController();
 * const { signal } = stop;
 * const registered = register(client, { key: "services/api/1", value: "10.0.0.7:8080", signal });
 * for await (const addresses of discover(client, "services/api/")) {
 *   if (addresses.includes("10.0.0.7:8080")) break;
 * }
 * stop.abort();
 * await registered;
 * ```
 *
 * @module
 */
import type { Client } from "../client/public.ts";
import { SYSTEM_CLOCK } from "./clock.ts";
import { keepRegistered, type Registration } from "./registration.ts";

export type { Registration };

/**
 * Keeps a key in the store until `signal` is aborted, and then removes it. The key is attached to a lease, so
 * it disappears if the process crashes. After an outage or a partition, it is registered again.
 *
 * Resolves once the key is removed, or within a second after the client is closed. If `signal` is aborted
 * during an outage, it resolves after 3 s without having removed the key.
 *
 * @throws {ClientError} if retrying cannot help, as when the token may not write the key
 */
export function register(client: Client, registration: Registration): Promise<void> {
  return keepRegistered(client, registration, SYSTEM_CLOCK);
}

/**
 * Yields the values of all keys under `prefix` once they have loaded, and again after each change. During an
 * outage it yields nothing. It ends when `signal` is aborted or the client is closed. If hundreds of leases
 * expire together, an expired key can stay listed briefly; see `docs/concepts/guarantees.md`.
 */
export async function* discover(
  client: Client,
  prefix: string,
  signal?: AbortSignal,
): AsyncGenerator<string[], void> {
  const values = new Map<string, string>();
  for await (const { events } of client.watch({ prefix }, { initial: true, signal }).batches()) {
    for (const { kind, keyText, text } of events) {
      if (kind === "set") values.set(keyText, text);
      else values.delete(keyText);
    }
    yield [...values.values()];
  }
}
