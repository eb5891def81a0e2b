/**
 * A leader that is paused with SIGSTOP and resumes after being deposed.
 *
 * @module
 */
import { assert, assertEquals, assertNotEquals } from "@std/assert";
import type { ClientRequest, ClientResponse } from "../../../packraft/mod.ts";
import { withCluster } from "../../support/processes/cluster.ts";
import { countFromEnvironment, testOnProcesses } from "../../support/registration.ts";
import { sleep } from "../../support/waiting.ts";
import { assertAllAgree } from "../../support/processes/agreement.ts";
import { RawConnection } from "../raw_connection.ts";

const ROUNDS = await countFromEnvironment("DRAFTY_ROUNDS", 1);
const PAUSE_MS = 3_000;
const READ_COUNT = 20;
const encoder = new TextEncoder();
const decoder = new TextDecoder();
const GET: ClientRequest = { type: "GetRequest", key: encoder.encode("key"), mode: "leader" };

testOnProcesses(
  `a leader paused for ${PAUSE_MS} ms serves no stale read on resuming (${ROUNDS} rounds)`,
  async () => {
    await withCluster({}, async (cluster) => {
      let repeatsLeft = 5;
      for (let round = 1; round <= ROUNDS; round++) {
        using client = cluster.client();
        await client.put("key", `old ${round}`);
        const leader = cluster.node(await cluster.waitForLeader());
        using raw = await RawConnection.open(leader.address.clientPort);
        await raw.request(GET);
        const before = await raw.response();
        // On a loaded host the leader may have changed already. If so, repeat the round.
        if ((before?.type === "RedirectResponse" || before?.type === "ErrorResponse") && repeatsLeft-- > 0) {
          round--;
          continue;
        }
        assertEquals(valueOf(before), `old ${round}`);
        leader.pause();
        // These queue up in the socket, so the node processes them first when it resumes.
        for (let count = 0; count < READ_COUNT; count++) await raw.request(GET);
        await client.put("key", `new ${round}`);
        assertNotEquals(await cluster.leader(), leader.id);
        await sleep(PAUSE_MS);
        leader.resume();
        for (let count = 0; count < READ_COUNT; count++) {
          const response = await raw.response();
          assert(response !== undefined, "connection closed without a response");
          if (response.type === "GetResponse") assertEquals(valueOf(response), `new ${round}`);
          else assert(["RedirectResponse", "ErrorResponse"].includes(response.type), response.type);
        }
      }
      await assertAllAgree(cluster, []);
    });
  },
);

function valueOf(response: ClientResponse | undefined): string {
  assert(response?.type === "GetResponse" && response.found, `not a value: ${response?.type}`);
  return decoder.decode(response.value);
}
