/**
 * Readers of large responses while memory is short, from the socket to the response pool. Both mistakes are easy to miss:
 * a node that evicts a slow reader looks fine on a fast network, and one that keeps a stalled reader still responds.
 */
import { assertEquals, assertLess } from "@std/assert";
import { concat } from "@std/bytes";
import { Outputs } from "../../../../src/api/http/limits/output.ts";
import type { HttpRequest, HttpResponse } from "../../../../src/net/http/mod.ts";
import { PREFACE, requestFrames, windowFrame } from "../../../support/api/http2_frames.ts";
import { HEAD, type RawClient, TOKEN, VirtualServer } from "../../../support/api/virtual_server.ts";

const KIB = 1024;
const BODY_BYTES = 1024 * KIB;
/** Reading a body takes more than twice the 5 s after which a stalled reader is evicted. */
const BYTES_PER_SECOND = 64 * KIB;
/** Half of it is available to large responses, so some of the readers have to wait for the others. */
const POOL_BYTES = 4 * BODY_BYTES;
const READER_COUNT = 4;

type Body = NonNullable<HttpResponse["body"]>;

interface Protocol {
  request(server: VirtualServer): Promise<RawClient>;
  read(client: RawClient, byteCount: number): void;
}

const PROTOCOLS: Record<string, Protocol> = {
  "HTTP/1.1": {
    request: (server) => server.connect({ reads: false }).send(`GET / ${HEAD}\r\n`),
    read: (client, byteCount) => client.read(byteCount),
  },
  "HTTP/2": {
    request: (server) => server.connect().send(PREFACE, requestFrames(0, "/", TOKEN)),
    read: (client, byteCount) => client.write(concat([windowFrame(byteCount), windowFrame(byteCount, 0)])),
  },
};

const BODIES: Record<string, (outputs: Outputs, request: HttpRequest) => Body | Promise<Body>> = {
  "a whole body": (outputs, request) =>
    outputs.open(request).build(() => new Uint8Array(BODY_BYTES), ({ length }) => length),
  "a stream": (outputs, request) => {
    const output = outputs.open(request);
    const chunks = [new Uint8Array(BODY_BYTES)];
    return output.stream(async () => {
      if (chunks.length > 0) await output.acquireEvents(BODY_BYTES);
      return chunks.pop();
    });
  },
};

for (const [protocolName, protocol] of Object.entries(PROTOCOLS)) {
  for (const [bodyName, createBody] of Object.entries(BODIES)) {
    /** Returns, for each reader, whether it got its whole body. Checks that the server holds nothing afterwards. */
    const serve = async (stalledCount: number) => {
      const server = new VirtualServer(
        async (request) => ({ status: 200, body: await createBody(outputs, request) }),
        { pools: { responseBytes: POOL_BYTES } },
      );
      const outputs: Outputs = new Outputs(server.process, server.capacity.responses);
      const clients: RawClient[] = [];
      while (clients.length < READER_COUNT) clients.push(await protocol.request(server));
      for (let second = 0; second < 40; second++) {
        for (const client of clients.slice(stalledCount)) protocol.read(client, BYTES_PER_SECOND);
        await server.run(1_000);
      }
      const isComplete = clients.map(({ receivedBytes }) => receivedBytes >= BODY_BYTES);
      for (const client of clients) client.abort();
      await server.run(2_000);
      assertEquals([server.timers.size, server.capacity.findImbalances()], [0, []]);
      return { isComplete, warnings: server.warnings };
    };

    Deno.test(`${protocolName}, ${bodyName}: slow readers finish, although others wait for their memory`, async () => {
      assertEquals(await serve(0), { isComplete: [true, true, true, true], warnings: [] });
    });

    Deno.test(`${protocolName}, ${bodyName}: stalled readers are evicted, so that the others finish`, async () => {
      const { isComplete, warnings } = await serve(2);
      assertEquals([isComplete, [...new Set(warnings)]], [[false, false, true, true], ["stalled"]]);
    });
  }
}

Deno.test("the last writes to vanished watchers do not fill the transport pool", async () => {
  const grantWindow = concat([windowFrame(BODY_BYTES), windowFrame(BODY_BYTES, 0)]);
  for (const request of [[`GET / ${HEAD}\r\n`], [PREFACE, requestFrames(0, "/", TOKEN), grantWindow]]) {
    const events = async function* () {
      yield new Uint8Array(BODY_BYTES);
    };
    const pools = { transportBytes: 2 * BODY_BYTES };
    const server = new VirtualServer(() => Promise.resolve({ status: 200, body: events() }), { pools });
    for (let count = 0; count < 40; count++) await server.connect({ reads: false }).send(...request);
    await server.run(1_000);
    assertLess(server.capacity.transport.used, pools.transportBytes);
  }
});
