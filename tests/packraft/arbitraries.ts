/**
 * fast-check arbitraries derived from the schemas, so new messages are covered automatically. They favour
 * boundary values and lengths, where codecs tend to break.
 *
 * @module
 */
import fc from "../support/fast_check.ts";
import {
  CLIENT_ENVELOPE,
  CLIENT_REQUESTS,
  CLIENT_RESPONSES,
  type Family,
  int64,
  isEmpty,
  MAX_HEADERS_BYTES,
  type Packet,
  PEER_ENVELOPE,
  PEER_MESSAGES,
  type Shape,
} from "../../packraft/mod.ts";

/** Caps generated lengths to keep runs short. The real limits are tested separately. */
const MAX_LENGTH = 300;

/** Boundaries at which a varint grows by a byte or a number changes its representation. */
const INTEGER_EDGES = [
  0,
  1,
  127,
  128,
  16383,
  16384,
  2 ** 31 - 1,
  2 ** 31,
  2 ** 31 + 1,
  2 ** 32,
  2 ** 49,
  2 ** 53 - 1,
];
const INTEGER = fc.oneof(fc.constantFrom(...INTEGER_EDGES), fc.nat(), fc.maxSafeNat());

/** Values that the shape allows. */
export function arbitraryValues(shape: Shape): fc.Arbitrary<unknown> {
  switch (shape.kind) {
    case "varint":
      return INTEGER.map((value) => Math.min(value, shape.max));
    case "bool":
      return fc.boolean();
    case "bytes":
      return fc.uint8Array({ minLength: shape.min, maxLength: Math.min(shape.max, MAX_LENGTH), size: "max" });
    case "fixedBytes":
      if (shape === int64.shape) return fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n);
      return fc.uint8Array({ minLength: shape.count, maxLength: shape.count });
    case "text":
      // A code point takes at most four bytes.
      return fc.string({
        unit: "binary",
        maxLength: Math.floor(Math.min(shape.max, MAX_LENGTH) / 4),
        size: "max",
      });
    case "oneOf":
      return fc.constantFrom(...shape.names);
    case "list":
      return fc.array(arbitraryValues(shape.item), { maxLength: Math.min(shape.max, 8) });
    case "record":
      return fc.record(
        Object.fromEntries(
          Object.entries(shape.fields).map(([name, field]) => [name, arbitraryValues(field)]),
        ),
        { noNullPrototype: true },
      ).map((value) => withoutEmpty(value, shape.optional));
  }
}

/** Omits optional fields that are empty. */
function withoutEmpty(value: Record<string, unknown>, optional: readonly string[] = []): unknown {
  return Object.fromEntries(
    Object.entries(value).filter(([name, content]) => !optional.includes(name) || !isEmpty(content)),
  );
}

interface KindOfPacket {
  readonly type: string;
  readonly packets: fc.Arbitrary<Packet>;
}

/** One arbitrary per message type. */
export const KINDS_OF_PACKET: readonly KindOfPacket[] = [
  ...kindsOf("peer", PEER_ENVELOPE, PEER_MESSAGES),
  ...kindsOf("request", CLIENT_ENVELOPE, CLIENT_REQUESTS),
  ...kindsOf("response", CLIENT_ENVELOPE, CLIENT_RESPONSES),
];

export const ANY_PACKET: fc.Arbitrary<Packet> = fc.oneof(...KINDS_OF_PACKET.map(({ packets }) => packets));

/** Envelopes, some with headers. */
function arbitraryEnvelopes(shape: Shape): fc.Arbitrary<unknown> {
  const headers = fc.option(fc.uint8Array({ minLength: 1, maxLength: MAX_HEADERS_BYTES }), { freq: 2 });
  return fc.tuple(arbitraryValues(shape), headers).map(([envelope, headers]) =>
    headers === null ? envelope : { ...envelope as object, headers }
  );
}

function kindsOf(family: string, envelope: { shape: Shape }, messages: Family): KindOfPacket[] {
  return Object.entries(messages).map(([type, { schema }]) => ({
    type,
    packets: fc.record({
      envelope: arbitraryEnvelopes(envelope.shape),
      fields: arbitraryValues(schema.shape),
    }, {
      noNullPrototype: true,
    })
      .map(({ envelope, fields }) =>
        ({ family, envelope, message: { type, ...fields as object } }) as Packet
      ),
  }));
}
