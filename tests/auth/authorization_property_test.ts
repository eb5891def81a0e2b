/** A request is authorized exactly if the role suffices and every key that any of its fields can reach is in scope. */
import { assertEquals } from "@std/assert";
import {
  type ClientRequest,
  LOCK_DATABASE,
  PLAIN_MUTATION,
  type StoreCommands,
  type StoreQuestions,
} from "../../packraft/mod.ts";
import { AccessPolicy, type Identity } from "../../src/auth/mod.ts";
import fc from "../../tools/fast_check.ts";
import { MUTATION_KINDS } from "../kv/sample_commands.ts";
import { atomic, commandOf, questionOf, range } from "../kv/store_commands.ts";

// Keys are hex strings, which sort like their bytes. 61 is "a", and 026100 is the tuple ["a"].
const hex = (digits: string) => Uint8Array.fromHex(digits);
const KEYS = [
  "00",
  "60",
  "61",
  "6162",
  "6163",
  "62",
  "63",
  "ff",
  "0261",
  "026100",
  "026100026200",
  "026162",
  "0262",
]
  .flatMap((key) => [key, `${key}00`, `${key}ff`]);
const SPACES = ["", "db", "other", LOCK_DATABASE];

/** Each scope, and by space the keys that it covers, stated independently of the implementation. */
const SCOPES: { space: string; prefix: string; covers: Record<string, RegExp> }[] = [
  { space: "", prefix: "", covers: { "": /^/, [LOCK_DATABASE]: /^02/ } },
  { space: "", prefix: "61", covers: { "": /^61/, [LOCK_DATABASE]: /^0261(?!ff)/ } },
  { space: "", prefix: "6162", covers: { "": /^6162/, [LOCK_DATABASE]: /^026162(?!ff)/ } },
  { space: "", prefix: "ff", covers: { "": /^ff/ } },
  { space: "db", prefix: "", covers: { db: /^/ } },
  { space: "db", prefix: "026100", covers: { db: /^026100(?!ff)/ } },
];

/** A key or range in a request, and the keys that it reaches. */
interface Field {
  readonly from: string;
  readonly before: string;
  readonly reaches: readonly string[];
}

const PROBES = [...KEYS, "03"];
const WHOLE_SPACE: Field = { from: "", before: "", reaches: PROBES };
const KEY_FIELDS: Field[] = KEYS.map((key) => ({ from: key, before: "", reaches: [key] }));
const RANGE_FIELDS: Field[] = ["", ...KEYS].flatMap((from) =>
  ["", ...KEYS].map((before) => (
    { from, before, reaches: PROBES.filter((key) => key >= from && (before === "" || key < before)) }
  ))
).filter(({ reaches }) => reaches.length > 0);

const SESSION = { clientId: new Uint8Array(16), sequence: 1, answeredUpTo: 0 };
const value = new Uint8Array();
const submit = (command: Uint8Array): ClientRequest => ({ type: "SubmitRequest", ...SESSION, command });
const query = (question: Uint8Array): ClientRequest => ({ type: "QueryRequest", question, mode: "any" });

/** Draws the fields of one request, and records whether all are in scope. */
class Fields {
  isInScope = true;
  #space = "";
  readonly #draw: fc.GeneratorValue;
  readonly #scopes: typeof SCOPES;

  constructor(draw: fc.GeneratorValue, scopes: typeof SCOPES) {
    this.#draw = draw;
    this.#scopes = scopes;
  }

  pick<T>(choices: readonly T[]): T {
    return choices[this.#draw(fc.nat, choices.length - 1)] as T;
  }

  list<T>(create: () => T): T[] {
    return Array.from({ length: this.pick([0, 1, 2, 3, 4]) }, create);
  }

  space(): string {
    return this.#space = this.pick([...SPACES, ...this.#scopes.map(({ space }) => space)]);
  }

  key(): Uint8Array {
    return hex(this.#field(KEY_FIELDS).from);
  }

  range(): { from: Uint8Array; before: Uint8Array } {
    const { from, before } = this.#field(RANGE_FIELDS);
    return { from: hex(from), before: hex(before) };
  }

  wholeSpace(): void {
    this.#field([WHOLE_SPACE]);
  }

  /** At most one field is out of scope where possible, because a second one would hide a missing check. */
  #field(all: readonly Field[]): Field {
    const covers = (keys: readonly string[]) =>
      this.#scopes.some(({ covers }) => keys.every((key) => covers[this.#space]?.test(key)));
    const mode = this.isInScope ? this.pick(["inside", "inside", "inside", "startsInside", "any"]) : "inside";
    const choices = all.filter(({ from, reaches }) =>
      mode === "any" || covers(mode === "inside" ? reaches : [from])
    );
    const field = this.pick(choices.length > 0 ? choices : all);
    this.isInScope &&= covers(field.reaches);
    return field;
  }
}

type Builders<Name extends string> = Record<Name, (fields: Fields) => ClientRequest>;

// These types force a builder for every new command and query.
const WRITES: Builders<keyof StoreCommands | "put" | "PutRequest" | "PutManyRequest" | "DeleteRequest"> = {
  PutRequest: (fields) => ({ type: "PutRequest", ...SESSION, key: fields.key(), value }),
  PutManyRequest: (fields) => ({
    type: "PutManyRequest",
    ...SESSION,
    pairs: fields.list(() => ({ key: fields.key(), value })),
  }),
  DeleteRequest: (fields) => ({ type: "DeleteRequest", ...SESSION, key: fields.key() }),
  put(fields) {
    const key = fields.key();
    return submit(Uint8Array.of(key.length, ...key, 0));
  },
  delete: (fields) => submit(commandOf("delete", { key: fields.key() })),
  atomic(fields) {
    const space = fields.space();
    const checks = fields.list(() => ({ key: fields.key(), version: fields.pick([0, 1]) }));
    const mutations = fields.list(() => {
      const kind = fields.pick(MUTATION_KINDS);
      if (kind !== "deleteRange") {
        return { ...PLAIN_MUTATION, kind, key: fields.key(), lease: fields.pick([0, 1]) };
      }
      const { from, before } = fields.range();
      return { ...PLAIN_MUTATION, kind, key: from, before };
    });
    return submit(atomic(mutations, { space, checks }));
  },
  deleteSome: (fields) => submit(commandOf("deleteSome", { space: fields.space(), ...fields.range() })),
  dropSpace(fields) {
    const space = fields.space();
    fields.wholeSpace();
    return submit(commandOf("dropSpace", { space }));
  },
  advanceVersion: () => submit(commandOf("advanceVersion", { version: 1 })),
  // ownership_test.ts covers the lease fields.
  grantLease: () => submit(commandOf("grantLease", { ttlMs: 1 })),
  renewLease: () => submit(commandOf("renewLease", { lease: 1 })),
  endLease: () => submit(commandOf("endLease", { lease: 1 })),
};

const READS: Builders<keyof StoreQuestions | "GetRequest" | "DataRequest"> = {
  GetRequest: (fields) => ({ type: "GetRequest", key: fields.key(), mode: "any" }),
  DataRequest(fields) {
    fields.wholeSpace();
    return { type: "DataRequest", mode: "any" };
  },
  data(fields) {
    fields.wholeSpace();
    return query(questionOf("data", {}));
  },
  spaces(fields) {
    fields.isInScope = false;
    return query(questionOf("spaces", {}));
  },
  read: (fields) =>
    query(questionOf("read", {
      space: fields.space(),
      ranges: fields.list(() =>
        range({
          ...fields.range(),
          limit: fields.pick([0, 1]),
          reverse: fields.pick([false, true]),
          select: fields.pick(["pairs", "keys", "count"] as const),
        })
      ),
    })),
  watch(fields) {
    const space = fields.space();
    const keys = fields.list(() => fields.key());
    const ranges = fields.list(() => fields.range());
    if (keys.length + ranges.length === 0) fields.wholeSpace();
    return {
      type: "SubscribeRequest",
      question: questionOf("watch", { space, keys, ranges, afterVersion: 0 }),
    };
  },
};

for (const [name, build] of Object.entries({ ...WRITES, ...READS })) {
  Deno.test(`${name} is authorized exactly if the role suffices and every field is in scope`, () => {
    const property = fc.property(fc.gen(), fc.shuffledSubarray(SCOPES, { maxLength: 3 }), (draw, scopes) => {
      const fields = new Fields(draw, scopes);
      const request = build(fields);
      for (const role of ["read", "write"] as const) {
        const isAllowed = (scopes: Identity["scopes"]) =>
          new AccessPolicy().refusalOf({ name: "app", role, scopes }, request, true) === undefined;
        const hasRole = name in READS || (role === "write" && name !== "advanceVersion");
        assertEquals(isAllowed("everywhere"), hasRole);
        assertEquals(
          isAllowed(scopes.map(({ space, prefix }) => ({ space, prefix: hex(prefix) }))),
          hasRole && fields.isInScope,
        );
      }
    });
    fc.assert(property, { numRuns: name === "atomic" ? 2_000 : 400 });
  });
}
