/** The handwritten fast codecs match the generic schema codecs for all values, bytes and errors. */
import { assert, assertEquals, assertThrows } from "@std/assert";
import fc from "../../support/fast_check.ts";
import {
  FAST_CLIENT_ENVELOPE,
  FAST_MESSAGES,
  FAST_PEER_ENVELOPE,
} from "../../../packraft/messages/fast_codecs.ts";
import {
  bool,
  ByteReader,
  bytes,
  ByteWriter,
  CHANGE,
  CLIENT_ENVELOPE,
  CLIENT_REQUESTS,
  CLIENT_RESPONSES,
  type Codec,
  encodePacket,
  ENTRY,
  type Entry,
  type Family,
  fixedBytes,
  list,
  MUTATION,
  oneOf,
  type Packet,
  PacketReader,
  PackraftError,
  PEER_ENVELOPE,
  PEER_MESSAGES,
  RANGE,
  READ_RESULT,
  record,
  type Schema,
  type Shape,
  STORED_ENTRY,
  text,
  varint,
  varintUpTo,
  withFastPath,
  withOptional,
} from "../../../packraft/mod.ts";
import { arbitraryValues } from "../arbitraries.ts";
import { framed } from "../framed.ts";
import { goldenFile } from "../../support/golden.ts";
import goldenText from "./testdata/fast_codecs.golden" with { type: "text" };
import { slowTest } from "../../support/slow.ts";

const golden = goldenFile(import.meta, goldenText);

/** Builds a schema from the generic combinators only, without fast paths. */
function genericSchema(shape: Shape): Schema<unknown> {
  switch (shape.kind) {
    case "varint":
      return (shape.max === Number.MAX_SAFE_INTEGER ? varint : varintUpTo(shape.max)) as Schema<unknown>;
    case "bool":
      return bool as Schema<unknown>;
    case "bytes":
      return bytes(shape) as Schema<unknown>;
    case "fixedBytes":
      return fixedBytes(shape.count) as Schema<unknown>;
    case "text":
      return text(shape) as Schema<unknown>;
    case "oneOf":
      return oneOf(...shape.names) as Schema<unknown>;
    case "list":
      return list(genericSchema(shape.item), shape) as Schema<unknown>;
    case "record": {
      const fields = Object.entries(shape.fields).map(([name, field]) => [name, genericSchema(field)]);
      const whole = record<Record<string, Schema<unknown>>>(Object.fromEntries(fields));
      return (shape.optional === undefined ? whole : withOptional(whole, ...shape.optional)) as Schema<
        unknown
      >;
    }
  }
}

interface Kind {
  readonly family: string;
  readonly type: string;
  readonly number: number;
  readonly envelope: Schema<unknown>;
  readonly fields: Schema<unknown>;
}

const KINDS: readonly Kind[] = [
  ...kindsOf("peer", PEER_ENVELOPE, PEER_MESSAGES),
  ...kindsOf("request", CLIENT_ENVELOPE, CLIENT_REQUESTS),
  ...kindsOf("response", CLIENT_ENVELOPE, CLIENT_RESPONSES),
];

function kindsOf(family: string, envelope: Family[string]["schema"], messages: Family): Kind[] {
  return Object.entries(messages).map(([type, { number, schema }]) => ({
    family,
    type,
    number,
    envelope: genericSchema(envelope.shape),
    fields: genericSchema(schema.shape),
  }));
}

/** Returns the value, or the error's code and message. */
function outcomeOf<T>(
  run: () => T,
): { readonly value: T } | { readonly code: string; readonly message: string } {
  try {
    return { value: run() };
  } catch (error) {
    if (!(error instanceof PackraftError)) throw error;
    return { code: error.code, message: error.message };
  }
}

function encodeGeneric({ number, envelope, fields }: Kind, packet: Packet): Uint8Array {
  const writer = new ByteWriter();
  envelope.write(writer, packet.envelope);
  fields.write(writer, packet.message);
  return framed(number, writer.finish());
}

function decodeGeneric({ family, type, envelope, fields }: Kind, body: Uint8Array): unknown {
  const reader = new ByteReader(body);
  const packet = {
    family,
    envelope: envelope.read(reader),
    message: { type, ...fields.read(reader) as object },
  };
  if (reader.remaining > 0) {
    throw new PackraftError("trailingBytes", `${type} is followed by ${reader.remaining} B`);
  }
  return packet;
}

function arbitraryPackets({ family, type, envelope, fields }: Kind): fc.Arbitrary<Packet> {
  return fc.tuple(arbitraryValues(envelope.shape), arbitraryValues(fields.shape)).map(([envelope, fields]) =>
    ({ family, envelope, message: { type, ...fields as object } }) as Packet
  );
}

for (const kind of KINDS) {
  Deno.test(`${kind.type} is encoded and decoded as by its generic schema`, () => {
    fc.assert(
      fc.property(arbitraryPackets(kind), (packet) => {
        const frame = encodePacket(packet);
        assertEquals(frame, encodeGeneric(kind, packet));
        assertEquals(decodeGeneric(kind, frame.subarray(16)), packet);
      }),
      { numRuns: 100 },
    );
  });
}

slowTest("a corrupt body yields exactly the packet or error that the generic schema yields", () => {
  const change = fc.record({ at: fc.nat(), byte: fc.oneof(fc.nat(3), fc.nat(255)), cut: fc.nat(20) });
  const errors = new Set<string>();
  for (const kind of KINDS) {
    fc.assert(
      fc.property(
        arbitraryPackets(kind),
        fc.array(change, { minLength: 1, maxLength: 3 }),
        (packet, changes) => {
          let body = encodePacket(packet).slice(16);
          for (const { at, byte, cut } of changes) {
            // Favour early bytes, which are more often lengths and counts.
            body[at % (at % 2 === 0 ? body.length : Math.min(40, body.length))] = byte;
            if (cut === 0 && body.length > 1) body = body.slice(0, 1 + at % (body.length - 1));
          }
          const reader = new PacketReader();
          reader.push(framed(kind.number, body));
          const got = outcomeOf(() => reader.next());
          assertEquals(got, outcomeOf(() => decodeGeneric(kind, body) as Packet));
          if ("code" in got) errors.add(got.code);
        },
      ),
      { numRuns: 150 },
    );
  }
  for (const code of ["truncated", "trailingBytes", "limitExceeded", "invalidValue", "invalidText"]) {
    assert(errors.has(code), `${code} never occurred`);
  }
});

slowTest("an invalid value yields exactly the error that the generic schema yields", () => {
  const wrong = fc.constantFrom<unknown>(
    -1,
    0.5,
    2 ** 53,
    2 ** 40,
    "\ud800",
    "x".repeat(300),
    new Uint8Array(2071),
  );
  let rejectedCount = 0;
  for (const kind of KINDS.filter(({ type }) => FAST_MESSAGES.has(type))) {
    fc.assert(
      fc.property(arbitraryPackets(kind), fc.nat(), wrong, (packet, at, wrong) => {
        const broken = structuredClone(packet);
        const target = at % 3 === 0 ? broken.envelope : broken.message;
        const names = Object.keys(target).filter((name) => name !== "type");
        const name = names[at % names.length] ?? "";
        const current: unknown = Reflect.get(target, name);
        const isSameKind = typeof current === typeof wrong && Array.isArray(current) === Array.isArray(wrong);
        if (!isSameKind) return;
        Reflect.set(target, name, wrong);
        const got = outcomeOf(() => encodePacket(broken));
        assertEquals(got, outcomeOf(() => encodeGeneric(kind, broken)));
        if ("code" in got) rejectedCount++;
      }),
      { numRuns: 300 },
    );
  }
  assert(rejectedCount > 100, `only ${rejectedCount} were rejected`);
});

Deno.test("ENTRY's fast codec matches its generic schema and names the invalid field", () => {
  const generic = genericSchema(ENTRY.shape);
  fc.assert(fc.property(arbitraryValues(ENTRY.shape), fc.nat(20), (value, cut) => {
    const writer = new ByteWriter();
    const expected = new ByteWriter();
    ENTRY.write(writer, value as Entry);
    generic.write(expected, value);
    assertEquals(writer.view(), expected.view());
    const bytes = writer.finish().subarray(0, writer.length - cut);
    assertEquals(
      outcomeOf<unknown>(() => ENTRY.read(new ByteReader(bytes))),
      outcomeOf(() => generic.read(new ByteReader(bytes))),
    );
  }));
  const wrong = { index: 1, term: 1, kind: "other", data: new Uint8Array() } as unknown as Entry;
  const error = assertThrows(() => ENTRY.write(new ByteWriter(), wrong), PackraftError);
  assertEquals(error.message, 'kind: "other" is not one of noop, command, configuration');
});

for (const [name, schema] of Object.entries({ CHANGE, MUTATION, RANGE, READ_RESULT, STORED_ENTRY })) {
  Deno.test(`${name} decodes intact, corrupt and truncated bytes like its generic schema`, () => {
    const generic = genericSchema(schema.shape);
    fc.assert(fc.property(arbitraryValues(schema.shape), fc.nat(), fc.nat(255), (value, at, byte) => {
      const writer = new ByteWriter();
      generic.write(writer, value);
      const whole = writer.finish();
      const own = new ByteWriter();
      schema.write(own, value as never);
      assertEquals(own.finish(), whole);
      for (const body of [whole, whole.with(at % whole.length, byte), whole.slice(0, at % whole.length)]) {
        const [got, wanted] = [schema, generic].map(({ read }) => {
          const reader = new ByteReader(body);
          return outcomeOf(() => [read(reader), reader.remaining]);
        });
        assertEquals(got, wanted);
      }
    }));
  });
}

/** The fast codecs in isolation, so that the fallback to the generic codec cannot hide a failure. */
const FAST_CODECS: readonly (readonly [name: string, codec: Codec<unknown>, shape: Shape])[] = [
  ["PeerEnvelope", FAST_PEER_ENVELOPE as Codec<unknown>, PEER_ENVELOPE.shape],
  ["ClientEnvelope", FAST_CLIENT_ENVELOPE as Codec<unknown>, CLIENT_ENVELOPE.shape],
  ...KINDS.flatMap(({ type, fields }) => {
    const fast = FAST_MESSAGES.get(type);
    return fast === undefined ? [] : [[type, fast, fields.shape] as const];
  }),
];

Deno.test("each fast codec belongs to a message", () => {
  assertEquals(FAST_CODECS.length, 2 + FAST_MESSAGES.size);
});

for (const [name, codec, shape] of FAST_CODECS) {
  Deno.test(`the fast codec of ${name} round-trips every value`, () => {
    fc.assert(
      fc.property(arbitraryValues(shape), (value) => {
        const writer = new ByteWriter();
        codec.write(writer, value);
        const reader = new ByteReader(writer.finish());
        const message = FAST_MESSAGES.has(name) ? { type: name, ...value as object } : value;
        assertEquals(codec.read(reader), message);
        assertEquals(reader.remaining, 0);
      }),
      { numRuns: 100 },
    );
  });
}

Deno.test("withFastPath() rewinds and falls back to the generic codec when the fast one throws", () => {
  const fast: Codec<{ a: number; b: number }> = {
    write(writer, { a, b }) {
      writer.varint(a);
      if (b === 7) throw new Error("not this one");
      writer.varint(b);
    },
    read(reader) {
      const a = reader.varint();
      if (a === 9) throw new Error("not this one");
      return { a, b: reader.varint() };
    },
  };
  const codec = withFastPath(record({ a: varint, b: varint }), fast);
  for (const value of [{ a: 1, b: 2 }, { a: 9, b: 7 }]) {
    const writer = new ByteWriter();
    writer.u8(5);
    codec.write(writer, value);
    assertEquals([...writer.view()], [5, value.a, value.b]);
    const reader = new ByteReader(writer.finish());
    reader.u8();
    assertEquals(codec.read(reader), value);
  }
  golden(
    "write-error",
    assertThrows(() => codec.write(new ByteWriter(), { a: 1, b: -1 }), PackraftError).message,
  );
  golden(
    "read-error",
    assertThrows(() => codec.read(new ByteReader(Uint8Array.of(1))), PackraftError).message,
  );
});
