/**
 * Parses the input of `drafty atomic`: one check or write per line, tokenized as in the REPL.
 *
 * ```
 * # Sell one chair, unless the stock has changed.
 * check stock 00000000000000070000
 * check orders/7 absent
 * set stock 41
 * set orders/7 "one chair" --ttl 60s
 * delete cart
 * delete --prefix drafts/
 * sum sold 1
 * ```
 *
 * The input can also be one JSON object, with keys and values as in `entry_json.ts`.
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
  expiryFromJson,
  type JsonObject,
  keyFromJson,
  parseJsonObject,
  u64TextFromJson,
  valueFromJson,
} from "./entry_json.ts";
import { type ParsedKey, parseKey } from "./key_syntax.ts";
import { parseAmount, parseValue, u64Bytes } from "./value_syntax.ts";
import { parseTtlMs, validateVersion } from "../values.ts";
import { splitWords } from "../repl/tokenizer.ts";

/** One check or write, for a key or for all keys with a prefix. */
export type Step =
  & { readonly key: ParsedKey }
  & (
    | { readonly kind: "check"; /** null: the key must not exist. */ readonly version: string | null }
    | { readonly kind: "set"; readonly value: EncodedValue; readonly expiry: ExpiryOptions }
    | { readonly kind: "delete" | "deletePrefix" }
    | { readonly kind: "sum" | "min" | "max"; readonly number: bigint }
  );

type OptionArgs = Pick<Arguments, "flags" | "values">;

const NUMBER_STEPS = ["sum", "min", "max"] as const;
const SET_FIELDS = ["value", "json", "u64", "v8", "expires_at", "ttl_ms"];
const LINE_OPTIONS: readonly Option[] = [
  { name: "ttl", value: "TIME", summary: "" },
  { name: "as", value: "KIND", summary: "" },
  { name: "prefix", value: "P", summary: "" },
];
const FORMS =
  "check K VERSION, check K absent, set K V [--ttl TIME] [--as KIND], delete K, delete --prefix P, or sum, min, max K N";

/** @param args selects the database for tuple keys and the syntax of plain keys */
export async function parseSteps(text: string, args: OptionArgs): Promise<Step[]> {
  if (text.trimStart().startsWith("{")) return parseJsonSteps(parseJsonObject(text, "the transaction"), args);
  const steps: Step[] = [];
  for (const [i, line] of text.split("\n").entries()) {
    if (/^\s*(#|$)/.test(line)) continue;
    try {
      steps.push(await parseLineStep(splitWords(line), args));
    } catch (error) {
      if (error instanceof UsageError) throw new UsageError(`line ${i + 1}: ${error.message}`);
      throw error;
    }
  }
  return steps;
}

async function parseLineStep(line: readonly string[], args: OptionArgs): Promise<Step> {
  const { positionals, values } = await parseArguments(line, LINE_OPTIONS);
  const [kind = "", word = "", operand = "", ...more] = positionals;
  const count = positionals.length;
  const others = [...values.keys()].filter((name) => kind !== "set" || name === "prefix");
  const prefix = values.get("prefix");
  if (kind === "delete" && count === 1 && prefix !== undefined && others.length === 1) {
    return { kind: "deletePrefix", key: parseKey(args, prefix) };
  }
  if (more.length === 0 && others.length === 0) {
    const key = parseKey(args, word);
    if (kind === "delete" && count === 2) return { kind, key };
    if (kind === "check" && count === 3) {
      return { kind, key, version: operand === "absent" ? null : validateVersion(`check ${word}`, operand) };
    }
    if (kind === "set" && count === 3) {
      const ttl = values.get("ttl");
      const expiry = ttl === undefined ? {} : { ttlMs: parseTtlMs("ttl", ttl) };
      return { kind, key, value: parseValue({ values }, key.database, operand), expiry };
    }
    const number = NUMBER_STEPS.find((item) => item === kind);
    if (number !== undefined && count === 3) {
      return { kind: number, key, number: parseOperand(number, operand) };
    }
  }
  throw new UsageError(`invalid operation "${line.join(" ")}"; expected ${FORMS}`);
}

function parseJsonSteps({ checks = [], writes = [], ...others }: JsonObject, args: OptionArgs): Step[] {
  const [other] = Object.keys(others);
  if (other !== undefined || !Array.isArray(checks) || !Array.isArray(writes)) {
    throw new UsageError(
      `invalid transaction field ${other ?? "checks or writes"}; expected {"checks":[...],"writes":[...]}`,
    );
  }
  return [
    ...checks.map((check: unknown, i): Step => {
      const location = `check ${i + 1}`;
      const { key, version } = requireStepObject(check, location);
      if (version !== null && typeof version !== "string") {
        throw new UsageError(
          `${location}: version must be 20 hex digits, or null if the key must not exist`,
        );
      }
      return {
        kind: "check",
        key: parseStepKey(args, key, location),
        version: version === null ? null : validateVersion(location, version),
      };
    }),
    ...writes.map((write: unknown, i) => parseJsonStep(write, args, `write ${i + 1}`)),
  ];
}

function parseJsonStep(step: unknown, args: OptionArgs, location: string): Step {
  const write = requireStepObject(step, location);
  const kind = (["set", "delete", "delete_prefix", ...NUMBER_STEPS] as const).find((name) => name in write);
  if (kind === undefined) {
    throw new UsageError(
      `${location}: missing operation; expected set, delete, delete_prefix, sum, min or max, with a key`,
    );
  }
  // Ignoring unknown fields would silently drop an intended expiry ("ttl") or condition ("version").
  const known = [kind, ...kind === "set" ? SET_FIELDS : kind.startsWith("delete") ? [] : ["u64"]];
  const other = Object.keys(write).find((name) => !known.includes(name));
  if (other !== undefined) {
    throw new UsageError(
      `${location}: unknown field ${other} for ${kind}; valid fields: ${known.join(", ")}`,
    );
  }
  const key = parseStepKey(args, write[kind], location);
  if (kind === "set") {
    return { kind, key, value: valueFromJson(write, location), expiry: expiryFromJson(write, location) };
  }
  if (kind === "delete") return { kind, key };
  if (kind === "delete_prefix") return { kind: "deletePrefix", key };
  return { kind, key, number: parseOperand(kind, u64TextFromJson(write.u64, location)) };
}

/** Rejects `db`, which exported lines contain: ignoring it would write to the wrong database. */
function requireStepObject(step: unknown, location: string): JsonObject {
  if (typeof step !== "object" || step === null) {
    throw new UsageError(`${location} must be an object, got ${JSON.stringify(step)}`);
  }
  if ("db" in step) throw new UsageError(`${location}: the db field is not supported; use --db`);
  return step as JsonObject;
}

function parseStepKey({ values }: OptionArgs, key: unknown, location: string): ParsedKey {
  const dbOption = values.get("db");
  const parsed = keyFromJson(key, dbOption ?? DEFAULT_DATABASE, location);
  if (dbOption === undefined || parsed.database === dbOption) return parsed;
  const text = JSON.stringify(key);
  throw new UsageError(
    `${location}: invalid key ${text}: database ${dbOption} requires a tuple, such as [${text}]`,
  );
}

function parseOperand(kind: Step["kind"], text: string): bigint {
  if (kind === "sum") return parseAmount(text);
  return new DataView(u64Bytes(text).buffer).getBigUint64(0, true);
}
