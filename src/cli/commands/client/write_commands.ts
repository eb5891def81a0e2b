/**
 * The commands that write or delete keys.
 *
 * @module
 */
import { MAX_VALUE_BYTES } from "../../../../packraft/mod.ts";
import type { CommitResult } from "../../../client/mod.ts";
import { keyToJson, parseBounds, type ParsedKey, parseIncrement } from "../../../formats/mod.ts";
import { AYE } from "../../../observability/log/courteous_replies.ts";
import { flag, option } from "../../arguments.ts";
import { type ClientContext, defineClientCommand } from "../../command.ts";
import { EXIT_CODES, UsageError } from "../../errors.ts";
import { parseKey, parseSelection } from "../../formats/key_syntax.ts";
import { parseValue } from "../../formats/value_syntax.ts";
import { GUID, KEY_OPTIONS, TUPLES, YES } from "../../options.ts";
import type { Result } from "../../output.ts";
import type { CliIo } from "../../terminal/io.ts";
import { duration, parseVersion } from "../../values.ts";
import { openDatabase } from "./connection.ts";
import { commitToJson, confirmDeletion, describeConflict, noSuchKey } from "./results.ts";

const CONSONANTS = "bcdfghjklmnprstvwz";
const VOWELS = "aeiou";

const WRITE_OPTIONS = { ...KEY_OPTIONS, guid: GUID };
const TTL = option("TIME", "expire the key after this long, not counting time without a leader", duration());
const IF_VERSION = option(
  "VERSION",
  "compare-and-swap: exit with code 1 unless the key has this version (see get --print-version)",
  parseVersion,
);
const PUT_OPTIONS = {
  ifAbsent: flag("exit with code 1 if the key already exists"),
  ifVersion: IF_VERSION,
  ttl: TTL,
  as: option("KIND", "value encoding: text, json, bytes or u64 (default: bytes, or text for tuple keys)"),
  ...WRITE_OPTIONS,
};

const put = defineClientCommand({
  name: "put",
  summary: "set the value of a key",
  parameters: ["K", "[V]"],
  takesData: true,
  options: { from: option("FILE", "read the value from a file"), ...PUT_OPTIONS },
  exclusive: [["ifAbsent", "ifVersion"]],
  details:
    `Quote a value that contains spaces, or use set. If V is "-", the value is read from standard input and may
be binary. Put -- before a key or value that starts with a dash.

${TUPLES}`,
  examples: [
    "drafty put colour green",
    "drafty put photo --from photo.jpg",
    "date | drafty put now -",
    "drafty put -- --flag value",
    "drafty put leader me --if-absent --ttl 10s",
    'drafty put \'["users",1]\' \'{"name":"ada"}\' --as json',
  ],
  run(context) {
    const { io, args: { from }, words: [key, word] } = context;
    if (word === undefined && from === undefined) {
      throw new UsageError(`put ${key}: missing value; pass a value, - for standard input, or --from FILE`);
    }
    if (word !== undefined && from !== undefined) {
      throw new UsageError("a value argument and --from are mutually exclusive");
    }
    return write(context, word === undefined || word === "-" ? readValue(from ?? "-", io) : word);
  },
});

const set = defineClientCommand({
  name: "set",
  summary: "like put, but join the remaining arguments into the value",
  parameters: ["K", "V..."],
  takesData: true,
  options: WRITE_OPTIONS,
  details:
    `A shell removes quotes, and the arguments are then joined with single spaces. In the REPL, a value of
several words is stored exactly as it was typed.`,
  examples: ["drafty set motto slow is smooth"],
  run: (context) => write(context, context.words.slice(1).join(" ")),
});

const putRandom = defineClientCommand({
  name: "putrnd",
  summary: "put a random three-letter key with a value from 0 to 999",
  parameters: ["[N]"],
  options: {},
  examples: ["drafty putrnd", "drafty putrnd 2"],
  async run({ client }) {
    const pick = (letters: string) => letters[Math.floor(Math.random() * letters.length)] ?? "";
    const key = pick(CONSONANTS) + pick(VOWELS) + pick(CONSONANTS);
    const value = `${Math.floor(Math.random() * 1_000)}`;
    return {
      json: { ...commitToJson(await client.put(key, value)), key, value },
      text: `put ${key}=${value}\n`,
    };
  },
});

const remove = defineClientCommand({
  name: "delete",
  aliases: ["del"],
  destructive: true,
  summary: "delete a key, or all keys with a prefix",
  parameters: ["[K]"],
  takesData: true,
  options: {
    ifVersion: IF_VERSION,
    prefix: option("P", "delete all keys with this prefix, atomically"),
    all: flag("delete every key of the database"),
    yes: YES,
    ...WRITE_OPTIONS,
  },
  exclusive: [["ifVersion", "prefix", "all"]],
  details: `Exits with code 1 if the key does not exist. On a terminal, --prefix and --all ask first.

${TUPLES}`,
  examples: ["drafty delete colour", "drafty delete --escaped '\\xff'", "drafty delete --prefix sessions/"],
  async run(context) {
    const { args, words: [word] } = context;
    const key = parseSelection("delete", args, word);
    const store = openDatabase(context, key.database);
    if (word === undefined) {
      await confirmDeletion(context, store, [key.bytes]);
      const deleted = await store.deleteRange(args.all ? { all: true } : { prefix: key.bytes });
      return { json: { ok: true, deleted }, text: `deleted ${deleted}\n` };
    }
    const result = await store.delete(key.bytes, toCondition(args));
    if (!result.ok) return toResult(context, key, result);
    const json = { ...commitToJson(result), found: result.found };
    return { ...result.found ? toResult(context, key, result, "deleted") : noSuchKey(context, key), json };
  },
});

const increment = defineClientCommand({
  name: "increment",
  summary: "add to a counter and print its new value",
  parameters: ["K", "[AMOUNT]"],
  takesData: true,
  options: {
    min: option("N", "exit with code 1 if the result would be lower"),
    max: option("N", "exit with code 1 if the result would be higher"),
    ttl: TTL,
    ...WRITE_OPTIONS,
  },
  details:
    `AMOUNT defaults to 1 and may be negative. A missing key counts as 0. --ttl applies only if the key has no
expiry. Overflow or a value that is not an integer is an error, and changes nothing.`,
  examples: ["drafty increment hits --ttl 60s", "drafty increment seats -2 --min 0"],
  async run(context) {
    const { args, words: [word = "", amount = "1"] } = context;
    const { database, bytes } = parseKey(args, word);
    const store = openDatabase(context, database);
    const by = parseIncrement(database, amount);
    const options = { ...parseBounds((name) => args[name]), ttlMs: args.ttl };
    // `by` is a number or a bigint, and no overload of `increment` accepts that union. The cast is harmless,
    // because the result is printed the same way for both types.
    const value = await store.increment(bytes, by as bigint, options);
    return { json: { ok: true, value: `${value}` }, text: `${value}\n` };
  },
});

const touch = defineClientCommand({
  name: "touch",
  summary: "give a key a new TTL without resending its value",
  parameters: ["K"],
  takesData: true,
  options: { ttl: { ...TTL, required: true }, ifVersion: IF_VERSION, ...WRITE_OPTIONS },
  details:
    `The TTL counts from now, and replaces any expiry or lease. The key gets a new version. Exits with code 1 if it does
not exist. To see the remaining TTL, use drafty get K --json.`,
  examples: ["drafty touch sessions/7 --ttl 30m"],
  async run(context) {
    const { args, words: [word = ""] } = context;
    const key = parseKey(args, word);
    const options = { ttlMs: args.ttl, ...toCondition(args) };
    return toResult(context, key, await openDatabase(context, key.database).touch(key.bytes, options));
  },
});

export default [put, set, putRandom, remove, increment, touch];

async function write(
  context: ClientContext<typeof PUT_OPTIONS>,
  input: Uint8Array | string,
): Promise<Result> {
  const { args, print, words: [word = ""] } = context;
  const key = parseKey(args, word);
  const value = parseValue(args, key.database, input);
  // Warn about --if-version 0. In other stores it means "the key does not exist", but here it never matches.
  if (/^0+$/.test(args.ifVersion ?? "")) {
    print({ note: "version 0 never matches; use --if-absent to write only if the key does not exist" });
  }
  const options = { ttlMs: args.ttl, ifAbsent: args.ifAbsent, ...toCondition(args) };
  return toResult(context, key, await openDatabase(context, key.database).put(key.bytes, value, options));
}

function readValue(path: string, io: CliIo): Uint8Array {
  const bytes = io.input(path, MAX_VALUE_BYTES + 1);
  if (bytes.length <= MAX_VALUE_BYTES) return bytes;
  const location = path === "-" ? "standard input" : path;
  throw new UsageError(`${location} exceeds the maximum value size of ${MAX_VALUE_BYTES} B`);
}

/**
 * Returns the `ifVersion` option of a write, or no option if it is unset: the client rejects an `ifVersion`
 * that is undefined.
 */
function toCondition({ ifVersion }: { readonly ifVersion?: string }): { ifVersion?: string } {
  return ifVersion === undefined ? {} : { ifVersion };
}

function toResult({ isPolite }: ClientContext, key: ParsedKey, result: CommitResult, text = "OK"): Result {
  if (result.ok) return { json: commitToJson(result), text: `${isPolite ? AYE : text}\n` };
  const version = result.failed[0]?.version ?? null;
  return {
    json: { ok: false, key: keyToJson(key.database, key.bytes), version },
    note: `${describeConflict(key.database, key.bytes, version)}: nothing was changed`,
    exitCode: EXIT_CODES.failure,
  };
}
