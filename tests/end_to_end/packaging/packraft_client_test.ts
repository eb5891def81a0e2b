/** Shows that the `./packraft` entry point is enough to write a client. */
import { assert, assertEquals } from "@std/assert";
import { SmallClient } from "../../../examples/packraft/client.ts";
import { testOnProcesses } from "../../support/registration.ts";
import { InProcessCluster } from "../../support/in_process_cluster.ts";

const bytes = (text: string) => new TextEncoder().encode(text);

testOnProcesses(
  "a client that imports only packraft writes, lists and watches through any node",
  async () => {
    const source = await Deno.readTextFile(new URL("../../../examples/packraft/client.ts", import.meta.url));
    assertEquals(source.match(/(?<=from ").*(?=")/g), ["@drafty/drafty/packraft"]);
    await using cluster = new InProcessCluster(3);
    await cluster.startAll();
    for (const { host, port } of cluster.servers) {
      const client = new SmallClient(host, port);
      const key = bytes(`${port}/colour`);
      assert(await client.compareAndSwap(key, 0, bytes("green")));
      assert(!await client.compareAndSwap(key, 0, bytes("red")));
      const entries = await Array.fromAsync(client.list(bytes(`${port}/`)));
      assertEquals(entries.map(({ value }) => value), [bytes("green")]);
      const { version } = entries[0]!;
      assert(await client.compareAndSwap(key, version, bytes("blue")));
      const values = [];
      for await (const { changes } of client.watch(key, version)) {
        if (values.push(...changes.map(({ value }) => value)) > 0) break;
      }
      assertEquals(values, [bytes("blue")]);
    }
  },
);
