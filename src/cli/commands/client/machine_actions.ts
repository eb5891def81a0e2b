/**
 * The client's commands for any state machine: `submit` and `query`.
 *
 * @module
 */
import type { ActionContext } from "./client_context.ts";
import { EXIT_CODES } from "../../errors.ts";
import { JsonArray, jsonLine, jsonOf } from "../../formats/json.ts";
import { tellAge } from "./key_actions.ts";
import { lineOf } from "../../formats/render.ts";
import { typedBytes } from "../../formats/key_syntax.ts";

export async function submit(
  { client, io, isJson, given }: ActionContext,
  words: readonly string[],
): Promise<number> {
  const { result, index } = await client.submit(typedBytes(given, words[0] ?? ""));
  if (isJson) io.out(jsonLine({ ok: true, index, result: jsonOf(result) }));
  else io.out(result.length === 0 ? "OK\n" : `${lineOf(result)}\n`);
  return EXIT_CODES.done;
}

export async function query(
  { client, io, isJson, given }: ActionContext,
  words: readonly string[],
): Promise<number> {
  const stale = given.flags.has("stale");
  const array = new JsonArray();
  let isFirst = true;
  for await (
    const { results: answers, ...age } of client.queryStream(typedBytes(given, words[0] ?? ""), { stale })
  ) {
    if (isFirst && stale && !isJson) tellAge(io, age);
    isFirst = false;
    await io.print(
      answers.map((answer) => isJson ? array.item(jsonOf(answer)) : `${lineOf(answer)}\n`).join(""),
    );
  }
  if (isJson) await io.print(array.end());
  return EXIT_CODES.done;
}
