/**
 * Awkward values, and what `docs/reference/values.md` promises for each. Nothing here imports the code under test.
 *
 * @module
 */
import { Buffer } from "node:buffer";
import { runInNewContext } from "node:vm";

/** What a key or a job holds: bytes, or a JavaScript value. */
export type Stored = { readonly bytes: Uint8Array } | {
  readonly data: unknown;
  readonly isJson: boolean;
  /** Whether only its Dates keep it from being JSON. */
  readonly isJsonWithDates?: boolean;
  /** Whether it has a JSON form that would change it if written back. */
  readonly isLossy?: boolean;
};
/** A rejection's message must contain `rejected`. */
export type Outcome = Stored | { readonly rejected: string };

export interface Sample {
  /** For "json", the input is JSON text. Only the library can send an "object". */
  readonly kind: "text" | "json" | "bytes" | "object";
  readonly input: unknown;
  /** The outcome on plain and etcd keys. */
  readonly plain: Outcome;
  /** The outcome there for JSON that is parsed on its way: as part of a larger document, or by `update()`. */
  readonly reparsed?: Outcome;
  /** The outcome in a database and as a job. */
  readonly database: Outcome;
}

export const utf8 = (text: string) => ({ bytes: new TextEncoder().encode(text) });
const jsonData = (data: unknown) => ({ data, isJson: true, isLossy: hasNegativeZero(data) });
const hasNegativeZero = (data: unknown): boolean =>
  typeof data === "object" ? Object.values(data ?? {}).some(hasNegativeZero) : Object.is(data, -0);

export function text(input: string): Sample {
  const plain = input.isWellFormed() ? utf8(input) : { rejected: "lone surrogate" };
  return { kind: "text", input, plain, database: jsonData(input) };
}

export function json(input: string): Sample {
  const data = JSON.parse(input);
  return {
    kind: "json",
    input,
    plain: utf8(input),
    reparsed: utf8(JSON.stringify(data)),
    database: jsonData(data),
  };
}

/** JSON with a number that JavaScript would change. */
export function inexactJson(input: string, rejected: string): Sample {
  return { kind: "json", input, plain: utf8(input), reparsed: { rejected }, database: { rejected } };
}

export function bytes(input: Uint8Array): Sample {
  const stored = { bytes: Uint8Array.from(input) };
  return { kind: "bytes", input, plain: stored, database: stored };
}

/** An object that arrives everywhere as the JSON `expected`. */
export function object(input: unknown, expected: string): Sample {
  return { kind: "object", input, plain: utf8(expected), database: jsonData(JSON.parse(expected)) };
}

function builtIn(input: unknown, plain: Outcome): Sample {
  return { kind: "object", input, plain, database: { data: input, isJson: false } };
}

/** An object that is the JSON `expected` once its Dates are ISO strings. */
function withDates(input: unknown, expected: string): Sample {
  return {
    ...builtIn(input, utf8(expected)),
    database: { data: input, isJson: false, isJsonWithDates: true },
  };
}

function invalid(input: unknown, rejected: string): Sample {
  return { kind: "object", input, plain: { rejected }, database: { rejected } };
}

class Money {
  readonly #cents = 1999;
  get cents() {
    return this.#cents;
  }
}
class Price extends Money {
  toJSON() {
    return { cents: this.cents };
  }
}
class Digest extends Uint8Array {}

const shared = { a: 1 };
const circular: Record<string, unknown> = {};
circular.self = circular;
const epoch = new Date(0);
const long = "x".repeat(12_000);

export const SAMPLES: readonly Sample[] = [
  ...["", "1.10", "1234567890123456789", '"quoted"', "\ufeffé🦕\ufffd\0\r\n", "a\ud800"].map(text),
  ...[
    '{ "version": 1.10, "id": "1234567890123456789" }\n',
    '"1.10"',
    "null",
    "[-0.0,9007199254740992,1212161655204049000,1e308,0.30000000000000004]",
    '{"__proto__":{"toJSON":1},"constructor":"\\ud800","value":"a","encoding":"bytes"}',
    "[".repeat(150) + "]".repeat(150),
  ].map(json),
  inexactJson(
    '{"users":[{"id":1},{"id":1234567890123456789}]}',
    "users[1].id would become 1234567890123456800",
  ),
  inexactJson('{"snowflake":1212161655204048896}', "snowflake would become 1212161655204049000"),
  inexactJson('{"size":1e400}', "size would become Infinity"),
  bytes(Uint8Array.of(0x22, 0xff, 0x22)),
  bytes(Buffer.from("42")),
  object({ price: new Price(), url: new URL("http://a/") }, '{"price":{"cents":1999},"url":"http://a/"}'),
  object(runInNewContext("({ list: [{}] })"), '{"list":[{}]}'),
  object(JSON.parse('{"__proto__":{"a":1}}'), '{"__proto__":{"a":1}}'),
  {
    ...object([shared, shared], '[{"a":1},{"a":1}]'),
    database: { data: [shared, shared], isJson: true, isLossy: true },
  },
  withDates({ long, at: epoch }, `{"long":"${long}","at":"1970-01-01T00:00:00.000Z"}`),
  withDates([epoch, [epoch]], '["1970-01-01T00:00:00.000Z",["1970-01-01T00:00:00.000Z"]]'),
  builtIn({ at: epoch, id: 1n }, { rejected: ".id is a bigint" }),
  builtIn({ map: new Map([[1, new Set([2])]]) }, { rejected: ".map is an instance of Map" }),
  builtIn({ id: 1234567890123456789n }, { rejected: ".id is a bigint" }),
  builtIn({ file: Uint8Array.of(1) }, { rejected: ".file is an instance of Uint8Array" }),
  builtIn({ name: "a.gz", value: Uint8Array.of(1), encoding: "gzip" }, { rejected: ".value is an instance" }),
  builtIn(Float32Array.of(1), { rejected: "Float32Array" }),
  builtIn([NaN], { rejected: "[0] is NaN" }),
  builtIn(Object.assign([1], { total: 7 }), { rejected: '"total"' }),
  builtIn(circular, { rejected: ".self is a circular reference" }),
  invalid({ items: [{ price: new Money() }] }, ".items[0].price is an instance of Money"),
  invalid({ digest: new Digest(1) }, ".digest is an instance of Digest"),
  invalid({ attachment: Buffer.from("hello") }, ".attachment is a Buffer"),
  invalid({ run() {} }, ".run is a function"),
];

/** A key as text, with its tuple in a database or a part of the rejection there. On plain keys, it is its UTF-8. */
export type KeySample = readonly [text: string, expected: readonly unknown[] | string];

export const KEYS: readonly KeySample[] = [
  ["pages/docs", ["pages", "docs"]],
  ["pages/docs/", 'use the tuple ["pages","docs",""]'],
  ['["pages","docs",""]', ["pages", "docs", ""]],
  ["/", 'use the tuple ["",""]'],
  ["/a//007", ["", "a", "", "007"]],
  ["é +%2F?#🦕", ["é +%2F?#🦕"]],
  ["users/1234567890123456789", ["users", "1234567890123456789"]],
  ['["users",1234567890123456789]', "[1] would become 1234567890123456800"],
  ['["9007199254740992",9007199254740993]', "[1] would become 9007199254740992"],
  ["[1e400]", "[0] would become Infinity"],
  ["[1212161655204049000,1e30]", [1212161655204049000, 1e30]],
  ['[{"bigint":"1234567890123456789"}]', [1234567890123456789n]],
];
