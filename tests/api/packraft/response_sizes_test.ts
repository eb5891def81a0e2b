/**
 * Checks that responses to a slow reader arrive intact, at sizes around each of the connection's thresholds.
 */
import { assertEquals } from "@std/assert";
import { type ClientResponse, MAX_VALUE_BYTES, NO_METADATA, PacketReader } from "../../../packraft/mod.ts";
import { ClientPort } from "../../support/listeners.ts";

/** Initial buffer size, retained buffer size, streaming chunk size and backpressure threshold. */
const LIMITS_BYTES = [4, 64, 256, 1_024].map((kib) => kib * 1024);
/** Subtracted from some values so that their frames hit a threshold exactly. */
const FRAME_OVERHEAD_BYTES = 30;
const ROUNDS = 3;

interface Expected {
  readonly id: string;
  readonly values: readonly Uint8Array[];
}

function createValue(id: string, part: number, sizeBytes: number): Uint8Array {
  const value = new Uint8Array(sizeBytes).fill((part + 1) * 31 + id.length);
  new TextEncoder().encodeInto(`${id}/${part}`, value);
  return value;
}

function createResponse(value: Uint8Array): ClientResponse {
  return {
    type: "GetResponse",
    ...NO_METADATA,
    found: true,
    value,
    appliedIndex: 1,
    isAgeKnown: true,
    ageMs: 0,
  };
}

function* generateResponses({ values }: Expected): Generator<ClientResponse> {
  for (const value of values) yield createResponse(value);
}

/** Groups the received values by transaction id, in order. */
function parseValues(bytes: Uint8Array): Map<string, Uint8Array[]> {
  const reader = new PacketReader({ families: ["response"] });
  reader.push(bytes);
  const received = new Map<string, Uint8Array[]>();
  for (let packet = reader.next(); packet !== undefined; packet = reader.next()) {
    if (packet.family !== "response" || packet.message.type !== "GetResponse") continue;
    const { transactionId } = packet.envelope;
    received.set(transactionId, [...received.get(transactionId) ?? [], packet.message.value]);
  }
  reader.end();
  return received;
}

/** For each size, `ROUNDS` requests with one to three responses. */
function createExpected(sizes: readonly number[]): Expected[] {
  return Array.from({ length: ROUNDS }, (_, round) =>
    sizes.map((size, at) => {
      const id = `r${round}-${at}`;
      return { id, values: Array.from({ length: 1 + at % 3 }, (_, part) => createValue(id, part, size)) };
    })).flat();
}

for (const limit of LIMITS_BYTES) {
  const sizes = [-FRAME_OVERHEAD_BYTES, -1, 0, 1, 2 * limit / 1_024].flatMap((
    more,
  ) => [Math.min(limit + more, MAX_VALUE_BYTES), 10]);
  for (const isReadEarly of [true, false]) {
    const reader = isReadEarly ? "with a concurrent reader" : "with a late reader";
    Deno.test(
      `responses of about ${limit / 1024} KiB arrive intact ${reader}`,
      () => {
        const port = new ClientPort({ pools: { responseBytes: 2 * 1024 * 1024 } });
        const client = port.connect();
        const expected = createExpected(sizes);
        for (const { id } of expected) port.request(client, id);
        for (const [at, request] of expected.entries()) {
          // Large responses are lazy and small ones eager, except for every seventh.
          const isLazy = (request.values[0]?.length ?? 0) > 10 !== (at % 7 === 0);
          port.respond(
            port.requesters[at],
            isLazy ? generateResponses(request) : [...generateResponses(request)],
          );
          if (isReadEarly) client.accept(limit);
          if (at % 5 === 0) port.advance();
        }
        port.drain(client, 100_000);
        const found = parseValues(client.takeBytes());
        assertEquals(found.size, expected.length);
        for (const { id, values } of expected) assertEquals(found.get(id), values, id);
      },
    );
  }
}
