/**
 * Parses atomic operations in text form. There is one line for each check and each write, in the words of the prompt.
 *
 * ```
 * # Sell one chair, if nobody else has changed the stock.
 * check stock 00000000000000070000
 * check orders/7 absent
 * set stock 41
 * set orders/7 "one chair" --ttl 60s
 * delete cart
 * delete --prefix drafts/
 * sum sold 1
 * ```
 *
 * Programs can write one JSON object instead. `entry_json.ts` describes its keys and values.
 *
 * ```
 * {"checks":[{"key":"stock","version":"00000000000000070000"},{"key":"orders/7","version":null}],
 *  "writes":[{"set":"stock","value":"41"},{"set":"orders/7","value":"one chair","ttl_ms":60000},
 *            {"delete":"cart"},{"delete_prefix":"drafts/"},{"sum":"sold","u64":"1"}]}
 * ```
 *
 * @module
 */
import { DEFAULT_DATABASE } from "../../../packraft/mod.ts";
import type { EncodedValue, ExpiryOptions } from "../../client/mod.ts";
import { type Arguments, type Option, parseArguments } from "../arguments.ts";
import { UsageError } from "../errors.ts";
import {
  digitsOfJson,
  type JsonObject,
  keyOfJson,
  lifetimeOfJson,
  objectOf,
  valueOfJson,
} from "./entry_json.ts";
import { type TypedKey, typedKey } from "./key_syntax.ts";
import { typedValue, u64Bytes } from "./value_syntax.ts";
import { lifetimeMs, versionstamp } from "../values.ts";
import { splitWords } from "../repl/tokenizer.ts";

/** One check or write, for a key or for all keys with a prefix. */
export type Step =
  & { readonly key: TypedKey }
  & (
    | { readonly kind: "check"; /** null: the key must not exist. */ readonly version: string | null }
    | { readonly kind: "set"; readonly value: EncodedValue; readonly lifetime: ExpiryOptions }
    | { readonly kind: "delete" | "deletePrefix" }
    | { readonly kind: "sum" | "min" | "max"; readonly number: bigint }
  );

type Given = Pick<Arguments, "flags" | "values">;

const NUMBER_STEPS = ["sum", "min", "max"] as const;
const SET_MEMBERS = ["value", "json", "u64", "v8", "expires_at", "ttl_ms"];
const LINE_OPTIONS: readonly Option[] = [
  { name: "ttl", value: "TIME", summary: "" },
  { name: "as", value: "KIND", summary: "" },
  { name: "prefix", value: "P", summary: "" },
];
const FORMS =
  "check K VERSION, check K absent, set K V [--ttl TIME] [--as KIND], delete K, delete --prefix P, or sum, min, max K N";

/** @param given names the database of tuple keys, and the form of plain keys */
export async function stepsOf(text: string, given: Given): Promise<Step[]> {
  if (text.trimStart().startsWith("{")) return stepsOfJson(objectOf(text, "the operation"), given);
  const steps: Step[] = [];
  for (const [i, line] of text.split("\n").entries()) {
    if (/^\s*(#|$)/.test(line)) continue;
    try {
      steps.push(await stepOfLine(splitWords(line), given));
    } catch (error) {
      if (error instanceof UsageError) throw new UsageError(`line ${i + 1}: ${error.message}`);
      throw error;
    }
  }
  return steps;
}

async function stepOfLine(line: readonly string[], given: Given): Promise<Step> {
  const { positionals, values } = await parseArguments(line, LINE_OPTIONS);
  const [kind = "", word = "", operand = "", ...more] = positionals;
  const count = positionals.length;
  const others = [...values.keys()].filter((name) => kind !== "set" || name === "prefix");
  const prefix = values.get("prefix");
  if (kind === "delete" && count === 1 && prefix !== undefined && others.length === 1) {
    return { kind: "deletePrefix", key: typedKey(given, prefix) };
  }
  if (more.length === 0 && others.length === 0) {
    const key = typedKey(given, word);
    if (kind === "delete" && count === 2) return { kind, key };
    if (kind === "check" && count === 3) {
      return { kind, key, version: operand === "absent" ? null : versionstamp(`check ${word}`, operand) };
    }
    if (kind === "set" && count === 3) {
      const ttl = values.get("ttl");
      const lifetime = ttl === undefined ? {} : { ttlMs: lifetimeMs("ttl", ttl) };
      return { kind, key, value: typedValue({ values }, key.space, operand), lifetime };
    }
    const number = NUMBER_STEPS.find((one) => one === kind);
    if (number !== undefined && count === 3) return { kind: number, key, number: u64Of(operand) };
  }
  throw new UsageError(`"${line.join(" ")}" is not understood; give ${FORMS}`);
}

function stepsOfJson({ checks = [], writes = [], ...others }: JsonObject, given: Given): Step[] {
  const [other] = Object.keys(others);
  if (other !== undefined || !Array.isArray(checks) || !Array.isArray(writes)) {
    throw new UsageError(`the operation has ${other ?? "no lists"}; give {"checks":[...],"writes":[...]}`);
  }
  return [
    ...checks.map((check: unknown, i): Step => {
      const where = `check ${i + 1}`;
      const { key, version } = membersOf(check, where);
      if (version !== null && typeof version !== "string") {
        throw new UsageError(
          `${where} has no version; give 20 hex digits, or null for a key that must not exist`,
        );
      }
      return {
        kind: "check",
        key: keyIn(given, key, where),
        version: version === null ? null : versionstamp(where, version),
      };
    }),
    ...writes.map((write: unknown, i) => stepOfJson(write, given, `write ${i + 1}`)),
  ];
}

function stepOfJson(step: unknown, given: Given, where: string): Step {
  const write = membersOf(step, where);
  const kind = (["set", "delete", "delete_prefix", ...NUMBER_STEPS] as const).find((name) => name in write);
  if (kind === undefined) {
    throw new UsageError(
      `${where} says nothing to do; give set, delete, delete_prefix, sum, min or max, with a key`,
    );
  }
  // Else "ttl" would make a pair that never goes, and "version" a condition that nobody checks.
  const known = [kind, ...kind === "set" ? SET_MEMBERS : kind.startsWith("delete") ? [] : ["u64"]];
  const other = Object.keys(write).find((name) => !known.includes(name));
  if (other !== undefined) {
    throw new UsageError(
      `${where} has ${other}, which does not go with ${kind}; give only ${known.join(", ")}`,
    );
  }
  const key = keyIn(given, write[kind], where);
  if (kind === "set") {
    return { kind, key, value: valueOfJson(write, where), lifetime: lifetimeOfJson(write, where) };
  }
  if (kind === "delete") return { kind, key };
  if (kind === "delete_prefix") return { kind: "deletePrefix", key };
  return { kind, key, number: u64Of(digitsOfJson(write.u64, where)) };
}

/** The lines of an export have `db`. To pass it over would change another database than the one that is meant. */
function membersOf(step: unknown, where: string): JsonObject {
  if (typeof step !== "object" || step === null) {
    throw new UsageError(`${where} is ${JSON.stringify(step)}; give an object`);
  }
  if ("db" in step) throw new UsageError(`${where} has db; name the database with --db`);
  return step as JsonObject;
}

function keyIn({ values }: Given, key: unknown, where: string): TypedKey {
  const database = values.get("db");
  const typed = keyOfJson(key, database ?? DEFAULT_DATABASE, where);
  if (database === undefined || typed.space === database) return typed;
  const text = JSON.stringify(key);
  throw new UsageError(
    `${where}: ${text} is no tuple, and database ${database} has no other keys; give [${text}]`,
  );
}

function u64Of(text: string): bigint {
  return new DataView(u64Bytes(text).buffer).getBigUint64(0, true);
}
