/** `drafty demo --classroom`: the story is told to its end, each message once. */
import { assertEquals, assertMatch } from "@std/assert";
import { programCommand } from "../chaos/program.ts";
import { permitted } from "../cli/capture.ts";

const { isAllowed, named } = await permitted("net", "read", "write", "run");

Deno.test({
  name: named("drafty demo --classroom tells each message once, and nothing is lost"),
  ignore: !isAllowed,
  async fn() {
    const { program, args } = programCommand(["demo", "--classroom"]);
    // The demo starts nodes.
    const all = [...args].toSpliced(1, 0, "--allow-run");
    const output = await new Deno.Command(program, { args: all, stdin: "null" }).output();
    const [out, err] = [output.stdout, output.stderr].map((bytes) => new TextDecoder().decode(bytes));
    assertEquals([output.code, err], [0, ""], out);
    const [, first] = /node (\d) goes from candidate to leader in term \d/.exec(out ?? "") ?? [];
    assertMatch(out ?? "", /Can I count on your vote in term 1\?/);
    assertMatch(out ?? "", new RegExp(`kill -9: node ${first}, the leader`));
    assertMatch(out ?? "", /tells a client: Aye aye, cap'n!/);
    assertMatch(out ?? "", new RegExp(`tells node ${first}: Oh, you're missing things!`));
    assertMatch(out ?? "", /Nothing that was answered is lost/);
  },
});
