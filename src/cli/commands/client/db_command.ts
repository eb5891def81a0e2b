/**
 * `drafty db` manages the databases of a cluster. Their keys are tuples, for Deno's KV clients and others.
 *
 * @module
 */
import type { Arguments } from "../../arguments.ts";
import { askingOf } from "./client_targets.ts";
import { CommandError, EXIT_CODES, UsageError } from "../../errors.ts";
import type { CliIo } from "../../terminal/io.ts";
import { jsonLine } from "../../formats/json.ts";
import { printable, sizeOf } from "../../formats/render.ts";
import { storeOf } from "./store_access.ts";
import { table } from "../../terminal/table.ts";

export async function runDb(given: Arguments, io: CliIo): Promise<number> {
  const [action, name, ...more] = given.positionals;
  const isList = action === "list" && name === undefined;
  const isDrop = action === "drop" && name !== undefined && more.length === 0;
  if (!isList && !isDrop) {
    const typed = given.positionals.join(" ");
    throw new UsageError(`drafty db ${typed} is not understood; give drafty db list, or drafty db drop NAME`);
  }
  const asking = askingOf(given, undefined, { oneShot: true });
  using _client = asking.client;
  const isJson = given.flags.has("json");
  const store = storeOf(asking);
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
      ) => [printable(name), keyCount, sizeOf(sizeBytes)]);
      io.out(rows.length === 0 ? "no databases\n" : table(["name", "keys", "data"], rows, io));
    }
    return EXIT_CODES.done;
  }
  const database = databases.find((database) => database.name === name);
  if (database === undefined) {
    const known = databases.map(({ name }) => name).join(", ") || "none";
    throw new CommandError("noSuchName", `there is no database ${name}; there are: ${known}`);
  }
  if (io.terminal !== undefined && !given.flags.has("yes")) {
    const keys = database.keyCount === 1 ? "1 key" : `${database.keyCount} keys`;
    const answer = io.ask(
      `Database ${printable(database.name)} has ${keys}. To remove it with all of them, type its name: `,
    );
    if (answer !== name) throw new CommandError("declined", `database ${name} is not removed`);
  }
  await store.dropDatabase(database.name);
  io.out(isJson ? jsonLine({ ok: true, name }) : `dropped ${printable(database.name)}\n`);
  return EXIT_CODES.done;
}
