/**
 * `drafty update` pipes a JSON value through a program in a compare-and-swap loop.
 *
 * @module
 */
import { encodeV8, formatV8AsJson } from "../../../formats/deno_kv/mod.ts";
import { MAX_VALUE_BYTES } from "../../../../packraft/mod.ts";
import { EXIT_CODES, UsageError } from "../../errors.ts";
import { jsonLine } from "../../formats/json.ts";
import { parseKey } from "../../formats/key_syntax.ts";
import { parseJson } from "../../../formats/mod.ts";
import type { ActionContext } from "./client_context.ts";
import { parseExpiry } from "./entry_actions.ts";
import { createStore } from "./store_access.ts";

const MAX_JSON_LENGTH = 8 * MAX_VALUE_BYTES;

export async function update(
  context: ActionContext,
  [word = "", program = "", ...args]: readonly string[],
): Promise<number> {
  const { database, bytes } = parseKey(context.args, word);
  const result = await createStore(context, database).update<unknown>(bytes, async (value = null) => {
    // JSON.stringify() would silently lose a Map or Date in a Deno KV value.
    const json = formatV8AsJson(encodeV8(value), MAX_JSON_LENGTH);
    if (json === undefined) throw new UsageError(`the value of ${word} is not JSON; use put --if-version`);
    return parseJson(await runFilter(program, args, `${json}\n`), Infinity);
  }, parseExpiry(context.args));
  context.io.out(jsonLine(context.isJson ? { ok: true, ...result } : result.value));
  return EXIT_CODES.success;
}

async function runFilter(program: string, args: string[], input: string): Promise<string> {
  let child: Deno.ChildProcess;
  try {
    child = new Deno.Command(program, { args, stdin: "piped", stdout: "piped" }).spawn();
  } catch (error) {
    throw new UsageError(`cannot run ${program}: ${(error as Error).name}; specify an executable after --`);
  }
  // The program need not read its input.
  const written = new Blob([input]).stream().pipeTo(child.stdin).catch(() => {});
  const [{ code, stdout }] = await Promise.all([child.output(), written]);
  if (code !== 0) throw new UsageError(`${program} exited with code ${code}; nothing was changed`);
  return new TextDecoder().decode(stdout);
}
