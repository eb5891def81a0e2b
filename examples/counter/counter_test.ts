// Run with `deno test` in this directory.
import { checkStateMachine } from "@drafty/drafty/testing";
import { Counter } from "./counter.ts";

const encode = (text: string) => new TextEncoder().encode(text);

Deno.test("Counter satisfies the state machine contract", () => {
  checkStateMachine(() => new Counter(), {
    commands: ["1", "-20", "4000000000"].map(encode),
    queries: [encode("")],
  });
});
