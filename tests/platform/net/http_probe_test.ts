import { assertEquals } from "@std/assert";
import { probeHttp } from "../../../src/platform/mod.ts";
import { HOST, readToEnd, testOnLoopback } from "../../support/loopback.ts";
import { testOnProcesses } from "../../support/registration.ts";

const TIMEOUT_MS = 30_000;

testOnProcesses("probeHttp() reports the server's status, and ignores HTTP_PROXY", async () => {
  await using server = Deno.serve(
    { hostname: HOST, port: 0, onListen() {} },
    ({ url }) => new Response("", { status: url.endsWith("/ready") ? 200 : 503 }),
  );
  const url = `http://${HOST}:${server.addr.port}`;
  assertEquals(await probeHttp(`${url}/other`, undefined, TIMEOUT_MS), false);
  const script = `import { probeHttp } from "${
    import.meta.resolve("../../../src/platform/net/http_probe.ts")
  }";
    Deno.exit(await probeHttp("${url}/ready", undefined, ${TIMEOUT_MS}) ? 0 : 1);`;
  const env = { HTTP_PROXY: `http://${HOST}:1`, NO_PROXY: "", no_proxy: "" };
  const { code } = await new Deno.Command(Deno.execPath(), { args: ["eval", "--no-config", script], env })
    .output();
  assertEquals(code, 0);
});

testOnLoopback("probeHttp() gives up on a silent server, and closes its connection", async () => {
  for (const scheme of ["http", "https"]) {
    using listener = Deno.listen({ hostname: HOST, port: 0 });
    const result = probeHttp(`${scheme}://${HOST}:${listener.addr.port}/`, undefined, 300);
    using accepted = await listener.accept();
    assertEquals(await result, false);
    await readToEnd(accepted);
  }
});
