/**
 * A purge that starts below the working tree's feature level, and ends above it.
 *
 * @module
 */
import { assert, assertEquals } from "@std/assert";
import { fileURLToPath } from "node:url";
import { MAX_CHANGED_MESSAGES } from "../../../packraft/mod.ts";
import type { Client } from "../../../src/client/public.ts";
import type { Build } from "./builds.ts";
import type { PurgeRequest } from "./frozen_purge.ts";
import { drain, JsonWorker } from "./workers.ts";
import { TIMEOUT_MS } from "./workload.ts";

const PROGRAM = fileURLToPath(new URL("frozen_purge.ts", import.meta.url));
/** More than one batch of a purge. */
const BACKLOG = MAX_CHANGED_MESSAGES + 50;
const OTHER_JOBS = ["other/1", "other/2"];

export interface Purge extends AsyncDisposable {
  /** Lets the purge go on, and checks that it deletes all of its jobs and no others. */
  finish(): Promise<void>;
}

/** Fills a queue whose group "purged" is blocked, and lets `build`'s library purge one batch of `scope`. */
export async function startPurge(
  build: Build,
  scope: "group" | "queue",
  { client, servers, httpUrl }: { client: Client; servers: readonly string[]; httpUrl: string },
): Promise<Purge> {
  const queue = client.queue<string>(`purge-${scope}-${build.version}`);
  const worker = new JsonWorker(httpUrl, queue.name);
  const group = "purged";
  await queue.enqueue("purged/failed", { group });
  await worker.settle("fail", await worker.claim(), { error: "on purpose", retry: false });
  const transaction = client.atomic().enqueue(queue, "purged/delayed", { group, delayMs: 86_400_000 });
  for (let n = 0; n < BACKLOG; n++) transaction.enqueue(queue, `purged/${n}`, { group });
  for (const job of OTHER_JOBS) transaction.enqueue(queue, job, { group: "other" });
  await transaction.commit();

  const options = { ...scope === "group" && { group }, timeoutMs: 10 * TIMEOUT_MS };
  const request: PurgeRequest = { libraryUrl: build.libraryUrl, servers, queue: queue.name, options };
  const process = new Deno.Command(Deno.execPath(), {
    args: ["run", "--allow-all", "--no-check", PROGRAM, JSON.stringify(request)],
    stdin: "piped",
    stdout: "piped",
  }).spawn();
  const output = process.stdout.pipeThrough(new TextDecoderStream()).values();
  assertEquals((await output.next()).value, "frozen\n", queue.name);
  return {
    async finish() {
      const { ready, failed } = await queue.stats();
      assert(
        ready < BACKLOG && failed === 1,
        `${queue.name} is not half purged: ${ready} ready, ${failed} failed`,
      );
      await process.stdin.close();
      const spared = scope === "group" ? OTHER_JOBS : [];
      const count = BACKLOG + 2 + OTHER_JOBS.length - spared.length;
      assertEquals(Number((await Array.fromAsync(output)).join("")), count, queue.name);
      await queue.enqueue("purged/later", { group });
      assertEquals(await drain(queue), {
        ...spared.length > 0 && { other: spared },
        purged: ["purged/later"],
      });
    },
    [Symbol.asyncDispose]: () => process[Symbol.asyncDispose](),
  };
}
