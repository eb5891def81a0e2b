/**
 * Recognizes files by their first bytes, so that a command that is given the wrong kind can name the right
 * command.
 *
 * @module
 */
import { UsageError } from "../errors.ts";

const START_BYTES = 32;

/**
 * The kinds of file that are recognized. `start` matches a file's first bytes, read as one character per
 * byte, and `advice` completes the error for a command that does not accept that kind.
 */
const FILE_KINDS = {
  backup: {
    start: "draftysn",
    advice:
      "a backup; use drafty revert --from FILE to get keys back in a running cluster, or drafty restore for a new one",
  },
  etcd: {
    start: /^\0{8}.{8}\xed\xda\f\xed/s,
    advice:
      "an etcd snapshot; use drafty revert --db etcd --from FILE to get keys back, or drafty restore for a new cluster (docs/guides/migrating-from-etcd.md)",
  },
  export: { start: /^\{\s*"(export|db|key)"/, advice: "an export; load it with drafty import" },
  sqlite: {
    start: "SQLite format 3",
    advice: "a SQLite file; if it is from Deno KV, pass its path to drafty import",
  },
  gzip: { start: "\x1f\x8b", advice: "compressed; decompress it with gunzip first" },
  zstd: { start: "\x28\xb5\x2f\xfd", advice: "compressed; decompress it with unzstd first" },
};

export type FileKind = keyof typeof FILE_KINDS;

/**
 * Identifies a regular file's kind by its first bytes. Returns undefined for a pipe or standard input. Also
 * returns undefined if the file is unreadable or of no known kind, and leaves it to the code that reads the
 * file to report that.
 *
 * @throws UsageError if it is of a kind that is not accepted
 */
export function checkFileKind(path: string, accepted: readonly FileKind[]): FileKind | undefined {
  const start = new Uint8Array(START_BYTES);
  try {
    // Inspect only regular files. Reading from a pipe would consume its data.
    if (path === "-" || !Deno.statSync(path).isFile) return undefined;
    using file = Deno.openSync(path);
    file.readSync(start);
  } catch {
    return undefined;
  }
  return checkKind(path, start, accepted);
}

/**
 * Passes `chunks` through, and throws a {@linkcode UsageError} if the first one shows a known kind of file
 * that is not accepted. For input that can be read only once.
 */
export async function* checkStreamKind(
  name: string,
  chunks: AsyncIterable<Uint8Array>,
  accepted: readonly FileKind[],
): AsyncGenerator<Uint8Array> {
  let count = 0;
  for await (const chunk of chunks) {
    if (count++ === 0) checkKind(name, chunk, accepted);
    yield chunk;
  }
}

export function checkKind(
  name: string,
  start: Uint8Array,
  accepted: readonly FileKind[],
): FileKind | undefined {
  const text = String.fromCharCode(...start.subarray(0, START_BYTES));
  const matches = (magic: string | RegExp) =>
    typeof magic === "string" ? text.startsWith(magic) : magic.test(text);
  const kind = (Object.keys(FILE_KINDS) as FileKind[]).find((kind) => matches(FILE_KINDS[kind].start));
  if (kind === undefined || accepted.includes(kind)) return kind;
  throw new UsageError(`${name} is ${FILE_KINDS[kind].advice}`);
}
