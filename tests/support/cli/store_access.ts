/** Wraps a fixture's RPC client in the key-value API. */
import { Client, RpcCalls, type RpcClient, runtimePlatform } from "../../../src/client/mod.ts";

export function createStoreCalls({ client }: { readonly client: RpcClient }): RpcCalls {
  return new RpcCalls(client, runtimePlatform());
}

export function createStore(fixture: { readonly client: RpcClient }): Client {
  return new Client(createStoreCalls(fixture));
}
