/**
 * Runs the two recipes for jobs in docs/guides/queues.md.
 *
 * @module
 */
import GUIDE from "../../../docs/guides/queues.md" with { type: "text" };
import { type Client, type Entry, RetryLaterError } from "../../../src/client/mod.ts";

/** In the tests, an edit is a number, and a post is the list of the edits that were applied to it. */
export type ApplyEdit = (post: Entry<number[]> | undefined, edit: number) => Promise<number[]>;

/**
 * Runs the example under `heading` with these variables. Returns the promise of its `listen()`, and `result`.
 */
function run(heading: string, variables: Record<string, unknown>, result = "undefined") {
  const [, example = ""] = /```js ignore\n(?:import .*)?([^]*?)```/.exec(GUIDE.split(`## ${heading}\n`)[1]!)!;
  const body = `${example.replace(/^await /m, "const listening = ")}; return [listening, ${result}];`;
  return new Function(...Object.keys(variables), body)(...Object.values(variables));
}

export function listenForOrders(client: Client, computeTotal: (order: number) => number): Promise<void> {
  return run("An effect that happens once", { client, computeTotal })[0];
}

export function listenForEdits(
  client: Client,
  applyEdit: ApplyEdit,
): [listening: Promise<void>, enqueueEdit: (postId: number, edit: number) => Promise<unknown>] {
  return run("Jobs in order per key", { client, applyEdit, RetryLaterError }, "enqueueEdit");
}
