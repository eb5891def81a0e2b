/** Runs `drafty demo --classroom` to completion. */
import { assertEquals, assertMatch } from "@std/assert";
import { programCommand } from "../support/processes/program.ts";
import { permitted } from "../support/cli/capture.ts";

const { isAllowed, named } = await permitted("net", "read", "write", "run");

Deno.test({
  name: named("drafty demo --classroom narrates a failover and loses no writes"),
  ignore: !isAllowed,
  async fn() {
    const { program, args } = programCommand(["demo", "--classroom"]);
    // The demo starts nodes.
    const all = [...args].toSpliced(1, 0, "--allow-run");
    const output = await new Deno.Command(program, { args: all, stdin: "null" }).output();
    const [out, err] = [output.stdout, output.stderr].map((bytes) => new TextDecoder().decode(bytes));
    assertEquals([output.code, err], [0, ""], out);
    // The transcript depends on timing. Exit code 0 means that both writes survived.
    const [, first] = /node (\d).*candidate\W+(?:to )?leader/.exec(out ?? "") ?? [];
    assertMatch(out ?? "", new RegExp(`kill -9.*node ${first}`));
    // The classroom preset's fixed phrases.
    assertMatch(out ?? "", /Can I count on your vote in term 1\?/);
    assertMatch(out ?? "", /client: Aye aye, cap'n!/);
    assertMatch(out ?? "", new RegExp(`node ${first}: Oh, you're missing things!`));
  },
});
