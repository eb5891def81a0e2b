/**
 * Commands refuse to send a token without TLS to a non-loopback host.
 */
import { assertEquals, assertStringIncludes } from "@std/assert";
import { setUpClient } from "../../src/cli/commands/client/connection.ts";
import { permitted, run } from "../support/cli/capture.ts";

const { isAllowed, named } = await permitted("read", "write", "env");

Deno.test({
  name: named("a cleartext token requires --insecure, or insecure = true in the configuration"),
  ignore: !isAllowed,
  async fn() {
    const folder = Deno.makeTempDirSync();
    using cleanup = new DisposableStack();
    cleanup.defer(() => Deno.removeSync(folder, { recursive: true }));
    const token = `${folder}/token`;
    const config = `${folder}/cluster.toml`;
    const server = "192.0.2.1:2";
    Deno.writeTextFileSync(token, "secret");
    for (const command of ["client get k", "client status", "db list", "explain", "console help", "bench"]) {
      const { exitCode, err } = await run(...command.split(" "), "--server", server, "--token-file", token);
      assertStringIncludes(err, "--insecure", command);
      assertEquals([exitCode, err.includes("secret")], [2, false], command);
    }
    Deno.writeTextFileSync(
      config,
      '[cluster]\ninsecure = true\n[[nodes]]\nid = 1\nhost = "192.0.2.1"\npeer_port = 1\nclient_port = 2\n',
    );
    for (const target of [{ config }, { server: [{ host: "192.0.2.1", port: 2 }], insecure: true }]) {
      using connection = setUpClient({ ...target, tokenFile: token }, undefined, {});
      assertEquals(connection.credentials.insecure, true);
    }
  },
});
