/**
 * `client import` sets the pairs in a file that `export` or another program has written, or in a file of Deno KV.
 * Other pairs in the store stay.
 *
 * @module
 */
import { DEFAULT_DATABASE, MAX_COMMAND_BYTES, MAX_MUTATIONS } from "../../packraft/mod.ts";
import { type AtomicOperation, ClientError, RequestError } from "../client/mod.ts";
import { counted } from "../explanation/phrases.ts";
import type { ActionContext } from "./client_context.ts";
import { denoKvPairs, type ImportedPair, isSqliteFile } from "./deno_kv_file.ts";
import { CommandError, EXIT_CODES, UsageError } from "./errors.ts";
import { IoError } from "./io.ts";
import { jsonLine } from "./json.ts";
import { linesOf } from "./lines.ts";
import { type JsonObject, keyOfJson, lifetimeOfJson, objectOf, valueOfJson } from "./pair_json.ts";
import { Progress } from "./progress.ts";
import { beforeSignalsEnd } from "./stop_signals.ts";
import { requireCluster, storeOf } from "./store_access.ts";
import { chunksOf } from "./text_files.ts";
import { keyText } from "./typed_keys.ts";

/** The longest line. JSON needs up to six characters for a byte that belongs to no character. */
const MAX_LINE_LENGTH = 4 * MAX_COMMAND_BYTES;
/** How many bytes of pairs go into one write. This leaves some room for the rest of the command. */
const BATCH_BYTES = MAX_COMMAND_BYTES / 2;
const PAIR_OVERHEAD_BYTES = 64;
/** An import waits for minutes, for a leader or for room on a disk. After this long it says so. */
const SILENCE_MS = 5_000;

export async function importPairs(context: ActionContext, [path = "-"]: readonly string[]): Promise<number> {
  const { io, isJson, given } = context;
  const progress = new Progress("imported", (text) => io.err(text));
  const batch = new Batch(context, progress);
  await requireCluster(context);
  const tellUnfinished = () => {
    if (isJson || batch.count === 0) return;
    io.err(
      `the import ends after ${
        counted(batch.count, "pair")
      } or a few more; they stay, and it can be repeated\n`,
    );
  };
  using _onSignals = beforeSignalsEnd(tellUnfinished);
  try {
    if (path !== "-" && await isSqliteFile(path)) {
      const database = given.values.get("db") ?? DEFAULT_DATABASE;
      for await (const pair of denoKvPairs(path)) await batch.add(database, pair, path);
      await batch.flush();
      return tellImported(context, batch);
    }
    return await importLines(context, path, batch, progress);
  } catch (error) {
    if (error instanceof ClientError || error instanceof IoError) tellUnfinished();
    throw error;
  }
}

async function importLines(
  context: ActionContext,
  path: string,
  batch: Batch,
  progress: Progress,
): Promise<number> {
  const { io, given } = context;
  const database = given.values.get("db");
  const source = path === "-" ? "the input" : path;
  let [line, expected, count, spacesAfter] = [0, 0, 0, 0];
  try {
    for await (const text of linesOf(chunksOf(path, io), { maxLength: MAX_LINE_LENGTH, isStrict: true })) {
      const where = `line ${++line}`;
      if (text.trim() === "") continue;
      const pair = objectOf(text, where);
      if (pair.export !== undefined) {
        const pairs = pairCountIn(pair.export, where);
        expected += pairs;
        spacesAfter = Number(pair.spaces_after ?? 0);
        if (database !== undefined) refuseMerging(database, pair.export as JsonObject, spacesAfter, source);
        progress.expect(pairs);
        continue;
      }
      await batch.addJson(pair, database ?? `${pair.db ?? DEFAULT_DATABASE}`, where);
      count++;
    }
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
    await batch.flush();
    throw new UsageError(`${error.message}; imported before it: ${counted(batch.count, "pair")}`);
  }
  await batch.flush();
  if (line === 0) {
    throw new CommandError(
      "incompleteFile",
      `${source} is empty, which no export is; look for the whole file`,
    );
  }
  if (count < expected || spacesAfter > 0) {
    const lack = count < expected
      ? `${count} of ${expected} pairs`
      : `${counted(count, "pair")}, and lacks ${counted(spacesAfter, "database")}`;
    throw new CommandError(
      "incompleteFile",
      `${source} ends after ${lack}: what it has is imported; look for the whole file`,
    );
  }
  return tellImported(context, batch);
}

/** For `export` the option chooses a database. Whoever means that here would get the pairs of all others into it. */
function refuseMerging(database: string, header: JsonObject, spacesAfter: number, source: string): void {
  const count = spacesAfter + (header.db ? 1 : 0);
  if (count <= 1) return;
  throw new UsageError(
    `--db ${database} does not choose a database, but would mix all ${count} of ${source} into one; ` +
      "leave it out, or give only the lines of one database, without the line before them",
  );
}

/** How many pairs the first line of a space announces. */
function pairCountIn(header: unknown, where: string): number {
  const pairs = (header as JsonObject | null)?.pairs;
  if (typeof pairs === "number" && Number.isSafeInteger(pairs) && pairs >= 0) return pairs;
  throw new UsageError(
    `${where}: export does not say how many pairs follow; give the line as export wrote it`,
  );
}

function tellImported({ io, isJson }: ActionContext, { count: pairs, leftOut }: Batch): number {
  if (isJson) io.out(jsonLine({ ok: true, pairs, left_out: leftOut.values().reduce((a, b) => a + b, 0) }));
  else {
    const rest = [...leftOut].map(([which, count]) => `, and left out ${count} ${which}`).join("");
    io.out(`imported ${counted(pairs, "pair")}${rest}\n`);
  }
  return EXIT_CODES.done;
}

/** Pairs of one space that are written together. */
class Batch {
  readonly #context: ActionContext;
  readonly #progress: Progress;
  #space = "";
  #operation;
  #pending: (ImportedPair & { readonly where: string })[] = [];
  #bytes = 0;
  /** Shrinks when a node refuses a write as too long. Nodes do not tell their `limits.frame_bytes` before. */
  #maxBytes = BATCH_BYTES;
  /** How many pairs were written. */
  count = 0;
  /** How many were not, by the words for the reason. */
  readonly leftOut = new Map<string, number>();

  constructor(context: ActionContext, progress: Progress) {
    this.#context = context;
    this.#progress = progress;
    this.#operation = storeOf(context).atomic();
  }

  async addJson(pair: JsonObject, database: string, where: string): Promise<void> {
    if (pair.leased === true) return this.#leaveOut("that went with a lease");
    if (Object.hasOwn(Object(pair.key), "no_tuple")) return this.#leaveOut("whose key is no tuple");
    const { space, bytes: key } = keyOfJson(pair.key, database, where);
    // Else it would replace a plain key, which the line does not mean.
    if (space === "" && (pair.db || Array.isArray(pair.key))) {
      throw new UsageError(
        `${where} has db ${JSON.stringify(pair.db ?? database)}, and would set a plain key; ` +
          'give a name and a tuple, as in {"db":"shop","key":["colour"]}, or leave db out',
      );
    }
    const lifetime = lifetimeOfJson(pair, where);
    if (lifetime.expiresAt !== undefined && lifetime.ttlMs !== undefined) {
      throw new UsageError(`${where} has expires_at and ttl_ms; give one of them`);
    }
    await this.add(space, { key, value: valueOfJson(pair, where), lifetime }, where);
  }

  async add(space: string, { key, value, lifetime }: ImportedPair, where: string): Promise<void> {
    // To set it would delete what its key has now.
    if (Number(lifetime.expiresAt) <= Date.now()) return this.#leaveOut("whose time is up");
    const bytes = key.length + value.value.length + PAIR_OVERHEAD_BYTES;
    const isFull = this.#pending.length === MAX_MUTATIONS || this.#bytes + bytes > this.#maxBytes;
    if (space !== this.#space || isFull) {
      await this.flush();
      this.#space = space;
      this.#operation = storeOf(this.#context, space).atomic();
    }
    try {
      this.#operation.set(key, value, lifetime);
    } catch (error) {
      throw error instanceof RequestError ? new UsageError(`${where}: ${error.message}`) : error;
    }
    this.#pending.push({ key, value, lifetime, where });
    this.#bytes += bytes;
  }

  async flush(): Promise<void> {
    const [pairs, operation, bytes] = [this.#pending, this.#operation, this.#bytes];
    const [first] = pairs;
    if (first === undefined) return;
    this.#operation = storeOf(this.#context, this.#space).atomic();
    [this.#pending, this.#bytes] = [[], 0];
    try {
      await this.#commit(operation);
    } catch (error) {
      if (!(error instanceof RequestError && error.reason === "frameTooLong")) throw error;
      if (pairs.length === 1) {
        // With its key, because a file of Deno KV has no lines.
        const which = `${first.where}, key ${keyText(this.#space, first.key)}`;
        throw new RequestError(`${which}: ${error.message}`, error.reason);
      }
      this.#maxBytes = bytes / 2;
      for (const pair of pairs) await this.add(this.#space, pair, pair.where);
      return await this.flush();
    }
    this.count += pairs.length;
    this.#progress.did(pairs.length);
  }

  async #commit(operation: AtomicOperation): Promise<void> {
    const { io, isJson } = this.#context;
    const waiting = setTimeout(() => {
      if (!isJson) {
        io.err(
          `waits: the cluster has taken no write for ${SILENCE_MS / 1_000} s; drafty explain says why\n`,
        );
      }
    }, SILENCE_MS);
    await operation.commit().finally(() => clearTimeout(waiting));
  }

  #leaveOut(which: string): void {
    this.leftOut.set(which, (this.leftOut.get(which) ?? 0) + 1);
  }
}
