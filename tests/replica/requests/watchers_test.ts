/** Watch subscriptions on a replica. */
import { assertEquals } from "@std/assert";
import { encodeStoreQuery } from "../../support/kv/store_commands.ts";
import { Fixture } from "../../support/replica/fixture.ts";
import { appendRequest } from "../../support/replica/options.ts";

Deno.test("a follower reports isWatched while it has an open subscription", () => {
  const fixture = new Fixture([1, 2, 3]);
  const isWatched = () => {
    const [response] = fixture.receive(2, appendRequest({ term: 1, readRound: 1 }));
    return response?.type === "AppendEntriesResponse" ? response.isWatched : undefined;
  };
  fixture.sendRequest("rejected", { type: "SubscribeRequest", query: Uint8Array.of(9) });
  assertEquals(isWatched(), false);

  const query = encodeStoreQuery("watch", { database: "", keys: [], ranges: [], afterVersion: 0 });
  for (const luid of ["first", "second"]) fixture.sendRequest(luid, { type: "SubscribeRequest", query });
  const [first, second] = fixture.subscriptions;
  first?.close();
  first?.close();
  assertEquals(isWatched(), true);
  second?.close();
  assertEquals(isWatched(), false);
});

Deno.test("a leaderless node fails its watches after three election timeouts", () => {
  const fixture = new Fixture([1, 2, 3]);
  fixture.leadSettled();
  for (let heartbeat = 0; heartbeat < 3; heartbeat++) {
    fixture.wait(10);
    fixture.acknowledge(1);
  }
  const query = encodeStoreQuery("watch", { database: "", keys: [], ranges: [], afterVersion: 0 });
  for (const luid of ["idle", "behind"]) fixture.sendRequest(luid, { type: "SubscribeRequest", query });
  const [idle, behind] = fixture.subscriptions;
  const drain = (stream: typeof idle) => {
    const responses = [];
    while (stream?.hasEvents) responses.push(stream.take());
    return responses.map((response) => response.type === "ErrorResponse" ? response.code : "events");
  };
  fixture.put("put", 1);
  fixture.replica.flush();
  fixture.acknowledge(fixture.replica.view().lastLogIndex);
  assertEquals(drain(idle), ["events"]);
  fixture.wait(250);
  assertEquals([fixture.replica.view().leader, drain(idle)], [0, []]);
  fixture.wait(150);
  assertEquals([drain(idle), drain(behind)], [["noLeader"], ["events", "noLeader"]]);
});
