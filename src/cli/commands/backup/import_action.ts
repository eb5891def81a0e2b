/**
 * `drafty import` sets the pairs in a file that `export` or another program has written, or in a file of Deno KV.
 * Other pairs in the store stay.
 *
 * @module
 */
import {
  DEFAULT_DATABASE,
  MAX_ADVANCED_VERSION,
  MAX_COMMAND_BYTES,
  MAX_MUTATIONS,
  type Mutation,
  PLAIN_MUTATION,
  RESTORE_VERSION_MARGIN,
  versionOf,
  versionstampOf,
} from "../../../../packraft/mod.ts";
import {
  checkedDatabase,
  ClientError,
  encodedValue,
  keyBytes,
  refusedBy,
  RequestError,
} from "../../../client/mod.ts";
import { counted } from "../../../diagnostics/explain/phrases.ts";
import type { ActionContext } from "../client/client_context.ts";
import { denoKvPairs, type ImportedPair, isSqliteFile, readDenoKvVersion } from "./deno_kv_file.ts";
import { CommandError, EXIT_CODES, UsageError } from "../../errors.ts";
import { IoError } from "../../terminal/io.ts";
import { jsonLine } from "../../formats/json.ts";
import { linesOf } from "../../terminal/lines.ts";
import {
  type JsonObject,
  keyOfJson,
  lifetimeOfJson,
  objectOf,
  valueOfJson,
} from "../../formats/entry_json.ts";
import { Progress } from "../../terminal/progress.ts";
import { jsonExcerpt } from "../../formats/render.ts";
import { beforeSignalsEnd } from "../serve/stop_signals.ts";
import { callsOf, ignoreForbidden, requireCluster } from "../client/store_access.ts";
import { chunksOf } from "./text_files.ts";
import { keyText } from "../../formats/key_syntax.ts";

/** The longest line. JSON needs up to six characters for a byte that belongs to no character. */
const MAX_LINE_LENGTH = 4 * MAX_COMMAND_BYTES;
/** How many bytes of pairs go into one write. This leaves some room for the rest of the command. */
const BATCH_BYTES = MAX_COMMAND_BYTES / 2;
const PAIR_OVERHEAD_BYTES = 64;
/** An import waits for minutes, for a leader or for room on a disk. After this long it says so. */
const SILENCE_MS = 5_000;

export async function importPairs(context: ActionContext, [path = "-"]: readonly string[]): Promise<number> {
  const { io, isJson, given } = context;
  const progress = new Progress(io, { log: true });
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
  const isSqlite = path !== "-" && await isSqliteFile(path);
  try {
    if (isSqlite) {
      const database = checkedDatabase(given.values.get("db") ?? DEFAULT_DATABASE);
      await batch.advanceVersion(await readDenoKvVersion(path));
      for await (const pair of denoKvPairs(path)) await batch.add(database, pair, path);
      await batch.flush();
      return tellImported(context, batch);
    }
    return await importLines(context, path, batch, progress);
  } catch (error) {
    if (isSqlite || error instanceof ClientError || error instanceof IoError) tellUnfinished();
    throw error;
  } finally {
    // Also after a failure: the keys that were imported stay.
    if (!isJson && batch.warning !== undefined) io.err(`warning: ${batch.warning}\n`);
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
        const header = parseHeader(pair, where);
        expected += pairs;
        spacesAfter = header.spacesAfter;
        if (database !== undefined) refuseMerging(database, pair.export as JsonObject, spacesAfter, source);
        await batch.advanceVersion(header.version);
        progress.total += pairs;
        continue;
      }
      const db = pair.db ?? DEFAULT_DATABASE;
      if (typeof db !== "string" || !db.isWellFormed()) {
        throw new UsageError(`${where}: db must be a database name, got ${jsonExcerpt(db)}`);
      }
      await batch.addJson(pair, database ?? db, where);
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

function parseHeader(line: JsonObject, where: string): { version: number | undefined; spacesAfter: number } {
  const { version } = line.export as JsonObject;
  const spacesAfter = line.spaces_after ?? 0;
  if (typeof spacesAfter !== "number" || !Number.isSafeInteger(spacesAfter) || spacesAfter < 0) {
    throw new UsageError(
      `${where}: spaces_after must be a non-negative integer, got ${jsonExcerpt(spacesAfter)}`,
    );
  }
  if (version === undefined) return { version, spacesAfter };
  if (typeof version !== "string" || !/^[0-9a-f]{20}$/.test(version)) {
    throw new UsageError(`${where}: version must be 20 hex digits, got ${jsonExcerpt(version)}`);
  }
  return { version: versionOf(version), spacesAfter };
}

function tellImported({ io, isJson }: ActionContext, { count: pairs, leftOut, warning }: Batch): number {
  if (isJson) {
    io.out(jsonLine({ ok: true, pairs, left_out: leftOut.values().reduce((a, b) => a + b, 0), warning }));
  } else {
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
  #pending: (ImportedPair & { readonly where: string })[] = [];
  #bytes = 0;
  /** Shrinks when a node refuses a write as too long. Nodes do not tell their `limits.frame_bytes` before. */
  #maxBytes = BATCH_BYTES;
  #hasVersion = false;
  #versionProblem: string | undefined;
  /** How many pairs were written. */
  count = 0;
  /** How many were not, by the words for the reason. */
  readonly leftOut = new Map<string, number>();

  constructor(context: ActionContext, progress: Progress) {
    this.#context = context;
    this.#progress = progress;
  }

  /** Set if versions may not be above the file's. */
  get warning(): string | undefined {
    const reason = this.#versionProblem ??
      (this.#hasVersion || this.count === 0 ? undefined : "the file does not record its version");
    return reason &&
      `versions were not advanced, so versionstamps and fencing tokens may repeat earlier ones: ${reason}`;
  }

  /**
   * Call this before writing the keys, so that a concurrent `setVersionstamped` cannot overwrite them. If versions cannot
   * advance, the import continues with a warning: the data must remain restorable.
   */
  async advanceVersion(fileVersion: number | undefined): Promise<void> {
    if (fileVersion === undefined) return;
    this.#hasVersion = true;
    const calls = callsOf(this.#context);
    const version = fileVersion + RESTORE_VERSION_MARGIN;
    if (version > MAX_ADVANCED_VERSION) {
      const limit = versionstampOf(MAX_ADVANCED_VERSION - RESTORE_VERSION_MARGIN);
      this.#versionProblem =
        `the file's version exceeds the limit of ${limit}; check whether the file is corrupt`;
      return;
    }
    const response = await this.#reportIfSlow(calls.command("advanceVersion", { version })).catch(
      ignoreForbidden,
    );
    if (response === undefined && await calls.version() < version) {
      this.#versionProblem =
        "that requires the admin role; repeat the import with an admin token before resuming writes";
    }
  }

  async addJson(pair: JsonObject, database: string, where: string): Promise<void> {
    if (pair.leased === true) return this.#leaveOut("that went with a lease");
    const { space, bytes: key } = keyOfJson(pair.key, database, where);
    // Else it would replace a plain key, which the line does not mean.
    if (
      space === "" &&
      (pair.db || Array.isArray(pair.key) || ["tuple", "no_tuple"].some((name) => name in Object(pair.key)))
    ) {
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
    }
    try {
      if (space !== "") checkedDatabase(space);
      // Only the length is validated: the store accepts database keys that are not tuples, and a backup restores them.
      keyBytes("", key);
      encodedValue(space, value);
    } catch (error) {
      throw error instanceof RequestError ? new UsageError(`${where}: ${error.message}`) : error;
    }
    this.#pending.push({ key, value, lifetime, where });
    this.#bytes += bytes;
  }

  async flush(): Promise<void> {
    const [pairs, bytes] = [this.#pending, this.#bytes];
    const [first] = pairs;
    if (first === undefined) return;
    [this.#pending, this.#bytes] = [[], 0];
    try {
      const atomic = { space: this.#space, checks: [], mutations: pairs.map(toMutation) };
      const { result } = await this.#reportIfSlow(callsOf(this.#context).write(atomic));
      if (result.status !== "done") throw refusedBy(result);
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
    this.#progress.update(this.#progress.done + pairs.length, "keys imported");
  }

  async #reportIfSlow<Result>(write: Promise<Result>): Promise<Result> {
    const { io, isJson } = this.#context;
    const waiting = setTimeout(() => {
      if (!isJson) {
        io.err(
          `waits: the cluster has taken no write for ${SILENCE_MS / 1_000} s; drafty explain says why\n`,
        );
      }
    }, SILENCE_MS);
    return await write.finally(() => clearTimeout(waiting));
  }

  #leaveOut(which: string): void {
    this.leftOut.set(which, (this.leftOut.get(which) ?? 0) + 1);
  }
}

function toMutation({ key, value, lifetime: { expiresAt, ttlMs = 0 } }: ImportedPair): Mutation {
  return { ...PLAIN_MUTATION, kind: "set", key, ...value, expiresAtMs: expiresAt?.getTime() ?? 0, ttlMs };
}
