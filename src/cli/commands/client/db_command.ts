/**
 * `drafty db` lists and drops databases, the namespaces for Deno KV tuple keys.
 *
 * @module
 */
import type { Arguments } from "../../arguments.ts";
import { setUpClient } from "./client_targets.ts";
import { CommandError, EXIT_CODES, UsageError } from "../../errors.ts";
import type { CliIo } from "../../terminal/io.ts";
import { jsonLine } from "../../formats/json.ts";
import { formatSize, printable } from "../../formats/render.ts";
import { createStore } from "./store_access.ts";
import { table } from "../../terminal/table.ts";
import { createWaitNotice } from "../../wait_notice.ts";

export async function runDb(args: Arguments, io: CliIo): Promise<number> {
  const [action, name, ...more] = args.positionals;
  const isList = action === "list" && name === undefined;
  const isDrop = action === "drop" && name !== undefined && more.length === 0;
  if (!isList && !isDrop) {
    const input = args.positionals.join(" ");
    throw new UsageError(`invalid arguments "${input}"; usage: drafty db list, or drafty db drop NAME`);
  }
  const setup = setUpClient(args, undefined, { oneShot: true, onWaiting: createWaitNotice(io, args) });
  using _client = setup.client;
  const isJson = args.flags.has("json");
  const store = createStore(setup);
  const databases = await store.databases();
  if (isList) {
    if (isJson) {
      io.out(jsonLine(databases.map(({ name, keyCount, sizeBytes }) => ({
        name,
        keys: keyCount,
        data_bytes: sizeBytes,
      }))));
    } else {
      const rows = databases.map((
        { name, keyCount, sizeBytes },
      ) => [printable(name), keyCount, formatSize(sizeBytes)]);
      io.out(rows.length === 0 ? "no databases\n" : table(["name", "keys", "data"], rows, io));
    }
    return EXIT_CODES.success;
  }
  const database = databases.find((database) => database.name === name);
  if (database === undefined) {
    const known = databases.map(({ name }) => name).join(", ") || "none";
    throw new CommandError("noSuchName", `database ${name} not found; existing databases: ${known}`);
  }
  if (io.canPrompt && !args.flags.has("yes")) {
    const keys = database.keyCount === 1 ? "1 key" : `${database.keyCount} keys`;
    const confirmation = io.prompt(
      `This deletes database ${printable(database.name)} and its ${keys}. Type its name to confirm: `,
    );
    if (confirmation !== name) {
      throw new CommandError("declined", `cancelled; database ${name} was not dropped`);
    }
  }
  await store.dropDatabase(database.name);
  io.out(isJson ? jsonLine({ ok: true, name }) : `dropped ${printable(database.name)}\n`);
  return EXIT_CODES.success;
}
