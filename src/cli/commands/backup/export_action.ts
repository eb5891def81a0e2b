/**
 * `drafty export` writes all pairs as lines of JSON (`entry_json.ts`). The pairs of each space are those of one moment.
 * A line before them names the version of that moment and the number of pairs, and how many spaces follow, so that
 * `import` can tell whether it has all of them.
 *
 * @module
 */
import { type Range, versionstampOf } from "../../../../packraft/mod.ts";
import { Entry } from "../../../client/mod.ts";
import { counted } from "../../../diagnostics/explain/phrases.ts";
import type { ActionContext } from "../client/client_context.ts";
import { EXIT_CODES, suggestion, UsageError } from "../../errors.ts";
import { jsonLine } from "../../formats/json.ts";
import { pairJson } from "../../formats/entry_json.ts";
import { Progress } from "../../terminal/progress.ts";
import { printable } from "../../formats/render.ts";
import { callsOf, ignoreForbidden, requireCluster, storeOf } from "../client/store_access.ts";
import { openOutput, type TextOutput } from "./text_files.ts";
import { spaceOf } from "../../formats/key_syntax.ts";

/** The output is written in pieces of about this many characters. */
const PIECE_LENGTH = 256 * 1024;
const NOTHING = new Uint8Array();

/** The line before the pairs of a space. */
export interface ExportHeader {
  readonly export: {
    /** The name of the database; null for plain keys. */
    readonly db: string | null;
    readonly version: string;
    readonly pairs: number;
  };
  readonly spaces_after: number;
}

export async function exportPairs(context: ActionContext, [path = "-"]: readonly string[]): Promise<number> {
  const { io, isJson, given } = context;
  if (isJson && path === "-") {
    throw new UsageError(
      "what is exported is JSON, and takes standard output for itself; leave --json out, or name a file",
    );
  }
  const isEverything = given.flags.has("everything");
  if (isEverything && given.values.has("db")) {
    throw new UsageError("--everything and --db exclude each other; give one of them");
  }
  await requireCluster(context);
  if (given.values.has("db") && path !== "-") await refuseSlip(context, spaceOf(given));
  const spaces = isEverything ? ["", ...await filledDatabases(context)] : [spaceOf(given)];
  const isChosen = isEverything || given.values.has("db");
  const leftOut = isChosen ? [] : await filledDatabases(context).catch(ignoreForbidden) ?? [];
  await using output = await openOutput(path, io);
  const progress = new Progress(io, { log: true });
  const headers: ExportHeader["export"][] = [];
  for (const [at, space] of spaces.entries()) {
    headers.push(await exportSpace(context, space, spaces.length - at - 1, output, progress));
  }
  await output.finish();
  const total = headers.reduce((sum, { pairs }) => sum + pairs, 0);
  if (isJson) io.out(jsonLine({ ok: true, pairs: total, spaces: headers, databases_left_out: leftOut }));
  else io.err(`exported ${counted(total, "pair")}, ${momentOf(headers.map(({ version }) => version))}\n`);
  // People who keep their data in Deno KV would believe that they have a backup.
  if (!isJson && leftOut.length > 0) {
    const names = printable(leftOut.join(", "));
    io.err(`these are the plain keys only; --everything also exports the databases: ${names}\n`);
  }
  return EXIT_CODES.done;
}

/** Spaces are read one after the other, so under writes their versions differ. */
export function momentOf(versions: readonly string[]): string {
  const [first, last] = [versions[0], versions.at(-1)];
  return first === last
    ? `as of version ${last}`
    : `each database as of a version of its own, from ${first} to ${last}`;
}

/** A slip in the name would replace a good backup by an empty one. But a database may well be empty. */
async function refuseSlip(context: ActionContext, name: string): Promise<void> {
  const known = await filledDatabases(context).catch(ignoreForbidden) ?? [];
  const near = known.includes(name) ? "" : await suggestion(name, known);
  if (near !== "") throw new UsageError(`--db ${name} has no pairs${near} If not, export to standard output`);
}

async function filledDatabases(context: ActionContext): Promise<string[]> {
  const databases = await storeOf(context).databases();
  return databases.filter(({ keyCount }) => keyCount > 0).map(({ name }) => name);
}

async function exportSpace(
  context: ActionContext,
  space: string,
  spacesAfter: number,
  output: TextOutput,
  progress: Progress,
): Promise<ExportHeader["export"]> {
  const all = (select: Range["select"]) => ({
    from: NOTHING,
    before: NOTHING,
    limit: 0,
    reverse: false,
    select,
  });
  let header: ExportHeader["export"] | undefined;
  let piece = "";
  // Both ranges show the same moment.
  const read = { space, ranges: [all("count"), all("pairs")] };
  for await (const { range, pairs, count, version } of callsOf(context).readStream(read)) {
    if (range === 0) {
      header = { db: space === "" ? null : space, version: versionstampOf(version), pairs: count };
      piece = jsonLine({ export: header, spaces_after: spacesAfter });
      progress.total += count;
      continue;
    }
    for (const pair of pairs) {
      piece += jsonLine(pairJson(space, new Entry(pair), pair.lease !== 0));
      if (piece.length < PIECE_LENGTH) continue;
      await output.write(piece);
      piece = "";
    }
    progress.update(progress.done + pairs.length, "keys exported");
  }
  await output.write(piece);
  if (header === undefined) throw new TypeError("a range was not answered");
  return header;
}
