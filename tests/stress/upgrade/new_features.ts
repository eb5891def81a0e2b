/**
 * What the last release lacks. Add each feature of the working tree's feature level here.
 *
 * @module
 */
import { assertRejects } from "@std/assert";
import { type Client, ClientError } from "../../../src/client/public.ts";
import type { RpcClient } from "../../../src/client/mod.ts";
import { encodeStoreCommand } from "../../support/kv/store_commands.ts";

/** Each needs every node to be upgraded. */
const COMMANDS: Readonly<Record<string, (client: Client, rpc: RpcClient) => Promise<unknown>>> = {
  "revoking a token": (_, rpc) =>
    rpc.submit(encodeStoreCommand("revokeCredentials", { credentials: ["gone"] })),
};

export async function assertRefused(client: Client, rpc: RpcClient): Promise<void> {
  for (const [name, use] of Object.entries(COMMANDS)) {
    await assertRejects(() => use(client, rpc), ClientError, "upgrade", name);
  }
}

/** @param client of a cluster whose nodes all run the last release */
export async function assertQueriesRefused(client: Client): Promise<void> {
  for (const count of [11, 10_000]) {
    await assertRejects(
      () => client.getMany(Array(count).fill("some key")),
      ClientError,
      "upgrade the nodes",
    );
  }
}

export async function assertAvailable(client: Client, rpc: RpcClient): Promise<void> {
  for (const use of Object.values(COMMANDS)) await use(client, rpc);
  await client.getMany(Array(10_000).fill("some key"));
}
