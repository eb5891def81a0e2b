/** A follower tells its leader whether clients watch it. */
import { assertEquals } from "@std/assert";
import { questionOf } from "../kv/store_commands.ts";
import { Fixture } from "./fixture.ts";
import { appendRequest } from "./options.ts";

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
