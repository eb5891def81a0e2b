import { assertEquals, assertMatch } from "@std/assert";
import { formatServerAddress } from "../../src/client/mod.ts";
import { main } from "../../src/cli/main.ts";
import { refusingAddress } from "../support/client/fake_server.ts";
import { IdleAdvancingTime } from "../support/client/fake_time.ts";
import { permitted, SILENT_IO } from "../support/cli/capture.ts";

const { isAllowed, named } = await permitted("net", "read", "env");

async function runUnreachable(...args: string[]): Promise<string[]> {
  const lines: string[] = [];
  const platform = new IdleAdvancingTime();
  const io = { ...SILENT_IO, platform, err: (text: string) => void lines.push(text) };
  await platform.during(main([...args, "--server", formatServerAddress(refusingAddress())], io));
  return lines;
}

Deno.test(named("a waiting command gives the reason without a terminal, and points to explain"), {
  ignore: !isAllowed,
}, async () => {
  for (const command of ["put a 1", "list", "member list", "export"]) {
    const [notice = "", error = "", ...rest] = await runUnreachable(...command.split(" "));
    assertMatch(notice, /^waiting for the cluster: .*connection refused.*drafty explain/);
    assertMatch(error, /^drafty: .*connection refused.*drafty explain/);
    assertEquals(rest, []);
  }
  assertEquals(JSON.parse((await runUnreachable("get", "a", "--json")).join("")).code, "unreachable");
});
