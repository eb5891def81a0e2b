/**
 * Waits for a node's own address. A DNS record or a network interface can appear after the process has started.
 *
 * @module
 */
import { ListenError } from "../../../runtime/deno/mod.ts";
import { type EmbeddedNode, startConfiguredNode, type StartNodeOptions } from "../../../node/deno/mod.ts";
import { toErrorReport } from "../../errors.ts";
import type { StopSignals } from "./stop_signals.ts";

const TIMEOUT_MS = 120_000;
const RETRY_MS = 1_000;

/** Resolves to undefined if a stop signal arrives while waiting. */
export async function startWhenAddressExists(
  options: StartNodeOptions,
  signals: StopSignals,
): Promise<EmbeddedNode | undefined> {
  const deadlineMs = performance.now() + TIMEOUT_MS;
  for (let attempt = 0;; attempt++) {
    try {
      return await startConfiguredNode(options);
    } catch (error) {
      const isMissing = error instanceof ListenError && error.code === "foreignAddress";
      if (!isMissing || performance.now() > deadlineMs) throw error;
      if (attempt === 0) {
        options.log?.(
          `node ${options.node} is waiting up to ${TIMEOUT_MS / 1_000} s for its address: ${
            toErrorReport(error).message
          }`,
          { level: "warn", fields: { event: "awaiting_address" } },
        );
      }
    }
    const delay = new Promise<undefined>((resolve) => setTimeout(() => resolve(undefined), RETRY_MS));
    if (await Promise.race([signals.received, delay]) !== undefined) return undefined;
  }
}
