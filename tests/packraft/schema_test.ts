import { assert, assertEquals, assertThrows } from "@std/assert";
import {
  bool,
  ByteReader,
  bytes,
  ByteWriter,
  CLIENT_REQUESTS,
  CLIENT_RESPONSES,
  type Family,
  fixedBytes,
  list,
  oneOf,
  PackraftError,
  type PackraftErrorCode,
  PEER_MESSAGES,
  record,
  type Schema,
  text,
  varint,
  varintUpTo,
} from "../../packraft/mod.ts";
import { goldenFile } from "../support/golden.ts";
import expected from "./testdata/schema.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

Deno.test("no field is called `type`, which names the message", () => {
  for (const family of [PEER_MESSAGES, CLIENT_REQUESTS, CLIENT_RESPONSES]) {
    for (const [message, { schema }] of Object.entries<Family[string]>(family)) {
      assert(schema.shape.kind === "record" && !("type" in schema.shape.fields), message);
    }
  }
});

/** The values and encodings that a schema accepts or rejects. */
interface Case {
  readonly name: string;
  readonly schema: Schema<unknown>;
  readonly accepted: readonly (readonly [value: unknown, hex: string])[];
  readonly unwritable: readonly (readonly [value: unknown, code: PackraftErrorCode])[];
  readonly unreadable: readonly (readonly [hex: string, code: PackraftErrorCode])[];
}

const PAIR = record({ a: varint, b: list(record({ c: bool }), { max: 2 }) });

const CASES: readonly Case[] = [
  {
    name: "varint",
    schema: varint as Schema<unknown>,
    accepted: [
      [0, "00"],
      [127, "7f"],
      [128, "8001"],
      [2 ** 31 - 1, "ffffffff07"],
      [2 ** 31, "8080808008"],
      [2 ** 31 + 1, "8180808008"],
      [2 ** 32, "8080808010"],
      [2 ** 49 - 1, "ffffffffffff7f"],
      [2 ** 49, "8080808080808001"],
      [2 ** 53 - 1, "ffffffffffffff0f"],
    ],
    unwritable: [
      [2 ** 53, "integerOutOfRange"],
      [-1, "integerOutOfRange"],
      [0.5, "integerOutOfRange"],
    ],
    unreadable: [
      ["", "truncated"],
      ["80", "truncated"],
      ["8000", "nonCanonicalVarint"],
      ["ff00", "nonCanonicalVarint"],
      ["8080808080808000", "nonCanonicalVarint"],
      ["8080808080808010", "integerOutOfRange"],
      ["ffffffffffffffffff01", "integerOutOfRange"],
      ["808080808080808000", "integerOutOfRange"],
    ],
  },
  {
    name: "varintUpTo()",
    schema: varintUpTo(300) as Schema<unknown>,
    accepted: [[0, "00"], [300, "ac02"]],
    unwritable: [[301, "integerOutOfRange"]],
    unreadable: [["ad02", "integerOutOfRange"]],
  },
  {
    name: "bool",
    schema: bool as Schema<unknown>,
    accepted: [[false, "00"], [true, "01"]],
    unwritable: [],
    unreadable: [["02", "invalidValue"], ["", "truncated"]],
  },
  {
    name: "bytes()",
    schema: bytes({ min: 1, max: 3 }) as Schema<unknown>,
    accepted: [[new Uint8Array([7]), "0107"], [new Uint8Array([7, 8, 9]), "03070809"]],
    unwritable: [
      [new Uint8Array(), "limitExceeded"],
      [new Uint8Array(4), "limitExceeded"],
    ],
    unreadable: [
      ["00", "limitExceeded"],
      ["0401020304", "limitExceeded"],
      ["ffffffffffffff0f", "limitExceeded"],
      ["030102", "truncated"],
    ],
  },
  {
    name: "fixedBytes()",
    schema: fixedBytes(2) as Schema<unknown>,
    accepted: [[new Uint8Array([7, 8]), "0708"]],
    unwritable: [[new Uint8Array(3), "invalidValue"]],
    unreadable: [["07", "truncated"]],
  },
  {
    name: "text()",
    schema: text({ max: 4 }) as Schema<unknown>,
    accepted: [
      ["", "00"],
      ["abcd", "0461626364"],
      ["é", "02c3a9"],
      ["aé", "0361c3a9"],
      ["😀", "04f09f9880"],
      ["\ufeff", "03efbbbf"],
      ["\0", "0100"],
    ],
    unwritable: [
      ["abcde", "limitExceeded"],
      ["éée", "limitExceeded"],
      ["\ud800", "invalidText"],
    ],
    unreadable: [
      ["056162636465", "limitExceeded"],
      ["01ff", "invalidText"],
      ["02c080", "invalidText"],
      ["03eda080", "invalidText"],
      ["01c3", "invalidText"],
      ["0361", "truncated"],
    ],
  },
  {
    name: "text() with a two-byte length",
    schema: text({ max: 200 }) as Schema<unknown>,
    accepted: [
      ["x".repeat(127), `7f${"78".repeat(127)}`],
      ["x".repeat(128), `8001${"78".repeat(128)}`],
      ["é".repeat(64), `8001${"c3a9".repeat(64)}`],
    ],
    unwritable: [["x".repeat(201), "limitExceeded"]],
    unreadable: [],
  },
  {
    name: "oneOf()",
    schema: oneOf("red", "green") as Schema<unknown>,
    accepted: [["red", "00"], ["green", "01"]],
    unwritable: [["blue", "invalidValue"]],
    unreadable: [["02", "invalidValue"]],
  },
  {
    name: "list()",
    schema: list(fixedBytes(2), { max: 2 }) as Schema<unknown>,
    accepted: [[[], "00"], [[new Uint8Array([1, 2]), new Uint8Array([3, 4])], "0201020304"]],
    unwritable: [[[1, 2, 3].map(() => new Uint8Array(2)), "limitExceeded"]],
    unreadable: [
      ["03010203040506", "limitExceeded"],
      ["02010203", "limitExceeded"],
    ],
  },
  {
    name: "record()",
    schema: PAIR as Schema<unknown>,
    accepted: [[{ a: 300, b: [{ c: true }, { c: false }] }, "ac02020100"]],
    unwritable: [
      [{ a: -1, b: [] }, "integerOutOfRange"],
    ],
    unreadable: [["000105", "invalidValue"]],
  },
];

for (const { name, schema, accepted, unwritable, unreadable } of CASES) {
  Deno.test(`${name} is written and read as specified`, () => {
    for (const [value, hex] of accepted) {
      const writer = new ByteWriter(1);
      schema.write(writer, value);
      assertEquals(writer.finish().toHex(), hex);
      const reader = new ByteReader(Uint8Array.fromHex(hex));
      assertEquals(schema.read(reader), value);
      assertEquals(reader.remaining, 0);
      assert(hex.length / 2 >= schema.minBytes, `${hex} is shorter than minBytes`);
    }
  });

  Deno.test(`${name} rejects invalid input with a reason`, () => {
    const errors = [
      ...unwritable.map(([value]) =>
        assertThrows(() => schema.write(new ByteWriter(), value), PackraftError)
      ),
      ...unreadable.map(([hex]) =>
        assertThrows(() => schema.read(new ByteReader(Uint8Array.fromHex(hex))), PackraftError)
      ),
    ];
    assertEquals(errors.map(({ code }) => code), [...unwritable, ...unreadable].map(([, code]) => code));
    golden(name, errors.map(({ message }) => message));
  });
}

Deno.test("ByteWriter enforces its size limit exactly", () => {
  const writer = new ByteWriter(1, 10);
  writer.raw(new Uint8Array(8));
  writer.varint(128);
  assertEquals(writer.length, 10);
  const error = assertThrows(() => writer.u8(0), PackraftError);
  assertEquals(error.code, "limitExceeded");
  golden("writer-full", error.message);
  writer.reset();
  writer.u32(1);
  assertEquals(writer.finish().toHex(), "00000001");
});
