/**
 * The wire-level reads behind `drafty client data` and `get --stale`.
 */
import type { CallOptions, ReadOptions, RpcClient } from "../../../src/client/mod.ts";
import { checkedKey } from "../../../src/calls/inputs.ts";
import { readAge } from "../../../src/calls/read_results.ts";

export async function readAll(client: RpcClient, options?: ReadOptions) {
  const mode = options?.stale ? "stale" : client.readFrom;
  const pages = await client.call({ type: "DataRequest", mode }, "DataResponse", options);
  return pages.flatMap(({ entries }) => entries);
}

export function streamAll(client: RpcClient, options?: CallOptions) {
  return client.stream({ type: "DataRequest", mode: client.readFrom }, "DataResponse", options);
}

export async function getStale(client: RpcClient, key: Uint8Array | string) {
  const [response] = await client.call(
    { type: "GetRequest", key: checkedKey(key), mode: "stale" },
    "GetResponse",
  );
  return { value: response.found ? response.value : undefined, ...readAge(response) };
}
