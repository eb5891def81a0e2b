/**
 * A program that starts a purge, and freezes after its first batch until its standard input is closed. It prints
 * "frozen", and at the end the number of deleted jobs.
 *
 * @module
 */
import type * as Library from "../../../src/client/public.ts";

export interface PurgeRequest {
  readonly libraryUrl: string;
  readonly servers: readonly string[];
  readonly queue: string;
  readonly options: { readonly group?: string; readonly timeoutMs: number };
}

const { libraryUrl, servers, queue, options }: PurgeRequest = JSON.parse(Deno.args[0]!);
const library: typeof Library = await import(libraryUrl);
await using client = library.createClient(servers);
let hasFrozen = false;
const count = await client.queue(queue).purge({
  ...options,
  onProgress() {
    if (hasFrozen) return;
    hasFrozen = true;
    console.log("frozen");
    Deno.stdin.readSync(new Uint8Array(1));
  },
});
console.log(`${count}`);
