/**
 * The wire-level reads behind `drafty client data` and `get --stale`.
 */
import type { CallOptions, ReadOptions, RpcClient } from "../../../src/client/mod.ts";
import { checkedKey } from "../../../src/calls/inputs.ts";
import { readAge } from "../../../src/calls/read_results.ts";
import { splitEntry } from "../../../src/kv/engine/entry_store.ts";
import { ByteWriter, KEY, type KeyValue, VALUE } from "../../../packraft/mod.ts";
import { encodeQuery } from "../../../src/calls/mod.ts";

export async function readAll(client: RpcClient, options?: ReadOptions) {
  const mode = options?.stale ? "stale" : client.readFrom;
  const pages = await client.call(
    { type: "QueryRequest", mode, query: encodeQuery("data", {}) },
    "QueryResponse",
    options,
  );
  return pages.flatMap(({ results }) => results.map(splitEntry));
}

export function streamAll(client: RpcClient, options?: CallOptions) {
  return client.stream(
    { type: "QueryRequest", mode: client.readFrom, query: encodeQuery("data", {}) },
    "QueryResponse",
    options,
  );
}

export async function getStale(client: RpcClient, key: Uint8Array | string) {
  const [response] = await client.call(
    { type: "GetRequest", key: checkedKey(key), mode: "stale" },
    "GetResponse",
  );
  return { value: response.found ? response.value : undefined, ...readAge(response) };
}

/** One result of the query that reads all keys. */
export function encodePair({ key, value }: KeyValue): Uint8Array {
  const writer = new ByteWriter();
  KEY.write(writer, key);
  VALUE.write(writer, value);
  return writer.view();
}
