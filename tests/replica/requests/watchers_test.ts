/** A follower tells its leader whether clients watch it. */
import { assertEquals } from "@std/assert";
import { questionOf } from "../../kv/store_commands.ts";
import { Fixture } from "../fixture.ts";
import { appendRequest } from "../options.ts";

Deno.test("a follower is watched from its first subscription to the end of its last", () => {
  const fixture = new Fixture([1, 2, 3]);
  const isWatched = () => {
    const [answer] = fixture.receive(2, appendRequest({ term: 1, readRound: 1 }));
    return answer?.type === "AppendEntriesResponse" ? answer.isWatched : undefined;
  };
  fixture.ask("refused", { type: "SubscribeRequest", question: Uint8Array.of(9) });
  assertEquals(isWatched(), false);

  const question = questionOf("watch", { space: "", keys: [], ranges: [], afterVersion: 0 });
  for (const luid of ["first", "second"]) fixture.ask(luid, { type: "SubscribeRequest", question });
  const [first, second] = fixture.subscriptions;
  first?.end();
  first?.end();
  assertEquals(isWatched(), true);
  second?.end();
  assertEquals(isWatched(), false);
});

Deno.test("a node without a leader hands its watchers over after three election timeouts", () => {
  const fixture = new Fixture([1, 2, 3]);
  fixture.leadSettled();
  for (let heartbeat = 0; heartbeat < 3; heartbeat++) {
    fixture.wait(10);
    fixture.acknowledge(1);
  }
  const question = questionOf("watch", { space: "", keys: [], ranges: [], afterVersion: 0 });
  for (const luid of ["idle", "behind"]) fixture.ask(luid, { type: "SubscribeRequest", question });
  const [idle, behind] = fixture.subscriptions;
  const drain = (stream: typeof idle) => {
    const responses = [];
    while (stream?.hasNews) responses.push(stream.take());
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
