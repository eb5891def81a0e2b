import { assertEquals, assertMatch } from "@std/assert";
import { formatServerAddress } from "../../src/client/mod.ts";
import { main } from "../../src/cli/main.ts";
import { refusingAddress } from "../support/client/fake_server.ts";
import { IdleAdvancingTime } from "../support/client/fake_time.ts";
import { StoreCluster } from "../support/client/store_cluster.ts";
import { until } from "../support/loopback.ts";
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

Deno.test(named("watch reports an outage in its own words only"), { ignore: !isAllowed }, async () => {
  await using cluster = new StoreCluster(2);
  const [first, second] = cluster.nodes;
  const platform = new IdleAdvancingTime();
  const connect = platform.connect.bind(platform);
  const lines: string[] = [];
  const err = (text: string) => {
    lines.push(text);
    if (text.startsWith("watch reconnected")) throw new Error("this ends the watch");
  };
  const watching = main(["watch", "k", "--server", cluster.addresses[0]!], { ...SILENT_IO, platform, err });
  await until(() => lines.length > 0, "the watch");
  const recoveryMs = platform.now() + 20_000;
  platform.connect = (address, signal) =>
    connect(platform.now() < recoveryMs ? address : second!.address, signal);
  await first!.stop();
  await platform.during(watching);
  assertEquals(lines.filter((line) => line.startsWith("waiting for the cluster")), []);
  assertMatch(lines.join(""), /watch disconnected \(.*127\.0\.0\.1[^]*watch reconnected/);
});
