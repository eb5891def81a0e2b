/**
 * Sleeping and polling helpers for tests that run in real time.
 *
 * @module
 */
import { ClientError, type RpcClient } from "../../src/client/mod.ts";

const PROBE_INTERVAL_MS = 20;
/** A generous timeout that even a slow host should never reach. */
export const WAIT_TIMEOUT_MS = 60_000;

/** Sleeps for `ms` or until `signal` is aborted. Never rejects. */
export function sleep(ms: number, signal?: AbortSignal): Promise<void> {
  if (signal?.aborted) return Promise.resolve();
  return new Promise((resolve) => {
    const finish = () => {
      clearTimeout(timer);
      signal?.removeEventListener("abort", finish);
      resolve();
    };
    const timer = setTimeout(finish, ms);
    signal?.addEventListener("abort", finish);
  });
}

/**
 * Polls `probe` until it returns something other than undefined or false. The timeout only stops a hung test,
 * so make it generous.
 *
 * @param what completes "timed out waiting for ..."
 */
export async function eventually<T>(
  what: string,
  timeoutMs: number,
  probe: () => Promise<T | undefined | false> | T | undefined | false,
): Promise<T> {
  const startMs = performance.now();
  for (;;) {
    const result = await probe();
    if (result !== undefined && result !== false) return result;
    if (performance.now() - startMs > timeoutMs) {
      throw new Error(`timed out after ${timeoutMs} ms waiting for ${what}`);
    }
    await sleep(PROBE_INTERVAL_MS);
  }
}

/**
 * Transfers leadership to node `to` (0 for any other node). Retries, because the leader aborts a transfer
 * after one election timeout, which may be too short on a loaded host.
 */
export async function transferLeadership(client: RpcClient, to = 0): Promise<{ leader: number }> {
  return await eventually(
    `${to === 0 ? "another node" : `node ${to}`} to lead`,
    WAIT_TIMEOUT_MS,
    async () => {
      try {
        const result = await client.transfer(to);
        return (to === 0 || result.leader === to) && result; // another node can win the election
      } catch (error) {
        if (!(error instanceof ClientError)) throw error;
      }
    },
  );
}
