import { assertEquals, assertRejects } from "@std/assert";
import { openConnection } from "../../../src/client/transport/runtimes.ts";
import { openWithoutTls } from "../../../src/platform/deno/net/connecting.ts";
import { HOST, testOnLoopback } from "../../node/loopback.ts";

const OPENERS = {
  client: openConnection,
  node: (host: string, port: number, signal: AbortSignal) =>
    openWithoutTls(host, port, signal, { receivedBytes: 0, sentBytes: 0 }),
};

for (const [who, open] of Object.entries(OPENERS)) {
  testOnLoopback(
    `a ${who}'s connection that is given up at the moment at which it stands is closed`,
    async () => {
      using listener = Deno.listen({ hostname: HOST, port: 0 });
      const giveUp = new AbortController();
      const { connect } = Deno;
      // Deno has the connection, and looks at its signal once more.
      const late = async (options: Deno.ConnectOptions) => {
        const connection = await connect({ hostname: HOST, port: options.port });
        giveUp.abort(new Error("too late"));
        options.signal?.throwIfAborted();
        return connection;
      };
      Object.assign(Deno, { connect: late });
      const opening = open(HOST, listener.addr.port, giveUp.signal);
      Object.assign(Deno, { connect });
      await assertRejects(() => opening, Error, "too late");
      using far = await listener.accept();
      assertEquals(await far.read(new Uint8Array(1)), null);
    },
  );
}
