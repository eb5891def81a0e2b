import { assertEquals } from "@std/assert";
import { testOnProcesses } from "../../../chaos/registration.ts";

testOnProcesses("freePorts() never gives the port that fetch refuses", async () => {
  const module = import.meta.resolve("../../../../src/platform/deno/net/free_ports.ts");
  const { stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["eval", `(await import("${module}")).freePorts("127.0.0.1", 1)`],
    env: { DRAFTY_PORTS: "10080-10080" },
  }).output();
  assertEquals(
    /no free ports up to \d+/.exec(new TextDecoder().decode(stderr))?.[0],
    "no free ports up to 10080",
  );
});
