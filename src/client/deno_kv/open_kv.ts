/**
 * `openKv` opens a database of the cluster, with the interface of `Deno.openKv`.
 *
 * @module
 */
import { DEFAULT_DATABASE } from "../../../packraft/mod.ts";
import { CLIENT_OPTIONS, type ClientOptions } from "../options.ts";
import { callsTo, mergeOptions } from "../store/connect.ts";
import { checkedDatabase } from "../store/keys.ts";
import { Kv } from "./kv.ts";

/**
 * Opens a database whose keys are tuples: `await openKv("db1:9001,db2:9001,db3:9001")`. Any node may be down, and the
 * leader may change. It also takes the options of `connect()`, such as `token`. The default `database` is the one that
 * `Deno.openKv` sees.
 */
export async function openKv(
  to: string | readonly string[] | (ClientOptions & { readonly database?: string }),
  more: Omit<ClientOptions, "servers"> & { readonly database?: string } = {},
): Promise<Kv> {
  const schema = { ...CLIENT_OPTIONS, database: "string" } as const;
  const { database = DEFAULT_DATABASE, ...options } = mergeOptions("openKv()", to, more, schema);
  const space = checkedDatabase(database);
  return new Kv(await callsTo(options), space);
}
