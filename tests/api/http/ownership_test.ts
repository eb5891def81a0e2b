/** A real node logs the authenticated identity of each write, whichever port it arrives at. */
import { assertEquals, assertRejects } from "@std/assert";
import { RpcClient, UnauthenticatedError } from "../../../src/client/mod.ts";
import { deriveDatabaseId } from "../../../src/api/kv_connect/mod.ts";
import { eventually, WAIT_TIMEOUT_MS } from "../../support/waiting.ts";
import { run } from "../../support/cli/capture.ts";
import { fromHex, SET_A } from "../../support/api/test_gateway.ts";
import { HttpCluster } from "../../support/api/http_node.ts";
import { type Token, writeTokens } from "../../support/api/token_files.ts";
import { clientId } from "../../support/kv/commands.ts";
import { decodeResult, encodeStoreCommand } from "../../support/kv/store_commands.ts";
import { slowTest } from "../../support/slow.ts";

const ADMIN: Token = { name: "operator", role: "admin", token: "drafty_operator" };
const SHOP: Token = { name: "shop", role: "write", token: "drafty_shop" };
const ROTATED: Token = { ...SHOP, token: "drafty_rotated" };
/** Has the display name of the built-in admin identity, which must not matter. */
const GUEST: Token = { name: "anonymous", role: "write", token: "drafty_guest" };

slowTest(
  "leases and request ids belong to the token's name across a restart and a rotation",
  async () => {
    const folder = Deno.makeTempDirSync({ prefix: "drafty-ownership-" });
    using _cleanup = { [Symbol.dispose]: () => Deno.removeSync(folder, { recursive: true }) };
    const tokensFile = `${folder}/tokens.toml`;
    const dataDirectory = `${folder}/data`;
    await writeTokens(tokensFile, [ADMIN, SHOP, GUEST]);
    await using cluster = new HttpCluster(1, `[access]\ntokens = "${tokensFile}"`);
    await cluster.start(1, { dataDirectory });
    const options = { servers: cluster.servers, timeoutMs: WAIT_TIMEOUT_MS };
    const grant = async ({ token }: Token) => {
      using client = new RpcClient({ ...options, token, clientId: clientId(1) });
      return (await client.submit(encodeStoreCommand("grantLease", { ttlMs: 3_600_000 }))).index;
    };
    const lease = await grant(SHOP);
    const send = async ({ token }: Token, name: "renewLease" | "revokeLease") => {
      using client = new RpcClient({ ...options, token });
      return decodeResult((await client.submit(encodeStoreCommand(name, { lease }))).result).rejection;
    };
    assertEquals(await grant(GUEST) === lease, false);

    await cluster.stop(1);
    await cluster.start(1, { dataDirectory, newCluster: false });
    assertEquals(await send(GUEST, "revokeLease"), "notLeaseOwner");

    using connected = new RpcClient({ ...options, token: SHOP.token });
    await connected.ping();
    await writeTokens(tokensFile, [ADMIN, ROTATED, GUEST]);
    await eventually(
      "the new token to be accepted",
      WAIT_TIMEOUT_MS,
      () => grant(ROTATED).then(() => true, () => false),
    );
    await assertRejects(() => connected.get("key"), UnauthenticatedError);
    assertEquals(await grant(ROTATED), lease);
    assertEquals(await send(ROTATED, "renewLease"), "none");
    assertEquals(await send(ADMIN, "revokeLease"), "none");

    for (const { token } of [GUEST, ROTATED]) {
      const headers = {
        authorization: `Bearer ${token}`,
        "x-denokv-version": "3",
        "x-denokv-database-id": await deriveDatabaseId(cluster.config.clusterId),
      };
      await (await cluster.fetch(1, "/kv/atomic_write", { method: "POST", headers, body: fromHex(SET_A) }))
        .bytes();
    }
    await cluster.stop(1);
    const { out } = await run("log", dataDirectory, "--json");
    const identities = [...out.matchAll(/"identity": ?"(\w+)"/g)].map(([, name]) => name);
    assertEquals(identities.slice(-3), [ADMIN.name, GUEST.name, SHOP.name]);
  },
);
