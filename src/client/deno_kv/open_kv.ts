/**
 * The entry point of the Deno KV API.
 *
 * @module
 */
import { DEFAULT_DATABASE } from "../../../packraft/mod.ts";
import { CLIENT_OPTIONS, type ClientOptions } from "../options.ts";
import { connectStore, mergeOptions } from "../store/connect.ts";
import { checkedDatabase } from "../../calls/mod.ts";
import { AtomicOperation } from "./atomic_operation.ts";
import { Kv } from "./kv.ts";
import { KvListIterator } from "./list_iterator.ts";
import { inheritFromDeno } from "./runtime.ts";
import { runAs } from "../operation_names.ts";

/**
 * Opens a database with the `Deno.Kv` API and automatic failover. Accepts the same addresses and options as
 * {@linkcode connect}, and throws the same errors. `database` defaults to the one that `Deno.openKv` uses.
 *
 * @example
 * ```ts ignore
 * import { openKv } from "@drafty/drafty/client";
 *
 * using kv = await openKv("127.0.0.1:9001,127.0.0.1:9002,127.0.0.1:9003");
 * await kv.set(["greeting"], "hello");
 * console.log((await kv.get(["greeting"])).value); // hello
 * ```
 */
export function openKv(
  to: string | readonly string[] | (ClientOptions & { readonly database?: string }),
  more: Omit<ClientOptions, "servers"> & { readonly database?: string } = {},
): Promise<Kv> {
  return runAs("openKv", async () => {
    const schema = { ...CLIENT_OPTIONS, database: "string" } as const;
    const { database = DEFAULT_DATABASE, ...options } = mergeOptions(to, more, schema);
    const name = checkedDatabase(database);
    inheritFromDeno("Kv", Kv);
    inheritFromDeno("AtomicOperation", AtomicOperation);
    inheritFromDeno("KvListIterator", KvListIterator);
    return new Kv(await connectStore(options), name);
  });
}
