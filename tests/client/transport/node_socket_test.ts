/** Tests connection establishment through `node:net`. */
import { assertEquals, assertRejects } from "@std/assert";
import { fileURLToPath } from "node:url";
import { connectSocket } from "../../../src/client/transport/node_socket.ts";
import { testOnProcesses } from "../../support/registration.ts";
import { run } from "../../support/api/kv_clients.ts";
import { HOST, testOnLoopback } from "../../support/loopback.ts";

testOnProcesses(
  "with --allow-net limited to a host name, connecting falls back to its second address",
  async () => {
    using listener = Deno.listen({ hostname: HOST, port: 0 });
    const { port } = listener.addr;
    const program = fileURLToPath(new URL("../second_address.ts", import.meta.url));
    const flags = ["--quiet", "--no-lock", "--no-prompt", `--allow-net=localhost:${port},[::1]:${port}`];
    assertEquals(await run(Deno.execPath(), ["run", ...flags, program, `${port}`]), "connected\n");
  },
);

testOnLoopback("aborting while modules are loading cancels the connection attempt", async () => {
  using listener = Deno.listen({ hostname: HOST, port: 0 });
  const attempt = new AbortController();
  const connecting = connectSocket({ host: HOST, port: listener.addr.port }, attempt.signal);
  attempt.abort();
  await assertRejects(() => connecting.then((stream) => stream.close()), Error, "closed");
});
