/**
 * A question to the node's thread that all share who ask while it is under way. So a flood does not reach the node.
 *
 * @module
 */
import { Refusal } from "../mod.ts";

/** While a node hangs, those who wait for it must not pile up. Anybody may ask for its health. */
const LIMIT_MS = 5_000;

/** After `limitMs` without an answer, the returned function rejects with a {@linkcode Refusal} until that comes. */
export function sharedQuestion<Answer>(
  ask: () => Promise<Answer>,
  limitMs = LIMIT_MS,
): () => Promise<Answer> {
  let shared: Promise<Answer> | undefined;
  return () =>
    shared ??= new Promise((resolve, reject) => {
      const timer = setTimeout(() => {
        reject(
          new Refusal(
            "overloaded",
            `the node has not answered for ${limitMs / 1_000} s; does its disk hang?`,
          ),
        );
      }, limitMs);
      void ask().finally(() => {
        clearTimeout(timer);
        shared = undefined;
      }).then(resolve, reject);
    });
}
