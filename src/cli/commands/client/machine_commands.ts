/**
 * `drafty machine` talks to a custom state machine.
 *
 * @module
 */
import { defineClientCommand } from "../../command.ts";
import { bytesToJson } from "../../formats/json.ts";
import { parseBytes } from "../../formats/key_syntax.ts";
import { escapeBytes } from "../../formats/render.ts";
import { GUID, KEY_OPTIONS, STALE } from "../../options.ts";
import { readOptions } from "./results.ts";

const submit = defineClientCommand({
  name: "machine submit",
  summary: "submit a command to a custom state machine",
  parameters: ["COMMAND"],
  options: { escaped: KEY_OPTIONS.escaped, guid: GUID },
  details:
    `The command is applied at most once, even if it is retried. Unprintable bytes in the result are shown as
\\xNN, and an empty result as OK.`,
  examples: ["drafty machine submit 5", "drafty machine submit --escaped '\\x00\\x01'"],
  async run({ client, args, words: [word = ""] }) {
    const { result, index } = await client.stateMachine.submit(parseBytes(args, word));
    return {
      json: { ok: true, index, result: bytesToJson(result) },
      text: `${escapeBytes(result) || "OK"}\n`,
    };
  },
});

const query = defineClientCommand({
  name: "machine query",
  summary: "query a custom state machine",
  parameters: ["QUERY"],
  options: { escaped: KEY_OPTIONS.escaped, stale: STALE },
  details: `Prints one result per line, or one array with --json.`,
  examples: ["drafty machine query ''", "drafty machine query sum --stale"],
  async run(context) {
    const { client, args, words: [word = ""] } = context;
    const pages = client.stateMachine.queryStream(parseBytes(args, word), readOptions(context));
    async function* readResults() {
      for await (const { results } of pages) yield* results;
    }
    await context.printEach(readResults(), {
      json: (bytes) => JSON.stringify(bytesToJson(bytes)),
      text: (bytes) => `${escapeBytes(bytes)}\n`,
    });
    return {};
  },
});

export default [submit, query];
