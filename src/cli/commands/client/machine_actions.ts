/**
 * The `submit` and `query` commands for custom state machines.
 *
 * @module
 */
import type { ActionContext } from "./client_context.ts";
import { EXIT_CODES } from "../../errors.ts";
import { bytesToJson, JsonArray, jsonLine } from "../../formats/json.ts";
import { printStaleness } from "./store_access.ts";
import { escapeBytes } from "../../formats/render.ts";
import { parseBytes } from "../../formats/key_syntax.ts";

export async function submit(
  { client, io, isJson, args }: ActionContext,
  words: readonly string[],
): Promise<number> {
  const { result, index } = await client.submit(parseBytes(args, words[0] ?? ""));
  if (isJson) io.out(jsonLine({ ok: true, index, result: bytesToJson(result) }));
  else io.out(result.length === 0 ? "OK\n" : `${escapeBytes(result)}\n`);
  return EXIT_CODES.success;
}

export async function query(
  { client, io, isJson, args }: ActionContext,
  words: readonly string[],
): Promise<number> {
  const stale = args.flags.has("stale");
  const array = new JsonArray();
  let isFirst = true;
  for await (
    const { results, ...age } of client.queryStream(parseBytes(args, words[0] ?? ""), { stale })
  ) {
    if (isFirst && stale && !isJson) printStaleness(io, age);
    isFirst = false;
    await io.print(
      results.map((result) => isJson ? array.item(bytesToJson(result)) : `${escapeBytes(result)}\n`).join(""),
    );
  }
  if (isJson) await io.print(array.end());
  return EXIT_CODES.success;
}
