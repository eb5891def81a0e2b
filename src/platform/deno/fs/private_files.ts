/**
 * Files with secrets: read only if no other user can, and read again when they change.
 *
 * @module
 */
import { ConfigError } from "../../../config/mod.ts";

/** How often a change is looked for. */
const LOOK_MS = 1_000;
/** A longer file was named by mistake. */
const MAX_BYTES = 1024 * 1024;

/**
 * The text of a file that only its owner may read.
 *
 * @param ifMissing what to do if there is no such file
 * @throws {ConfigError} if it cannot be read, or others can read it
 */
export function readPrivateText(path: string, ifMissing = "copy it from another node, or make it"): string {
  let text: string;
  let mode: number | null;
  try {
    using file = Deno.openSync(path);
    const info = file.statSync();
    mode = info.mode;
    if (info.size > MAX_BYTES) throw new Error(`it is over ${MAX_BYTES} B long`);
    text = info.isFile ? Deno.readTextFileSync(path) : "";
    if (!info.isFile) throw new Error("it is no file");
  } catch (error) {
    const why = error instanceof Deno.errors.NotFound
      ? `there is no such file; ${ifMissing}`
      : reasonOf(error);
    throw new ConfigError(path, `cannot be read: ${why}`, { code: "noSecretFile" });
  }
  if (mode === null || (mode & 0o077) === 0) return text;
  const shown = (mode & 0o7777).toString(8).padStart(4, "0");
  throw new ConfigError(path, `has mode ${shown}, so that other users can read it: chmod 600 ${path}`);
}

/** Replaces a file with secrets at once, so that nobody reads half of it. Its owner stays the same. */
export function replacePrivateText(path: string, text: string): void {
  // A link stays one: others may read the file that it leads to.
  const target = targetOf(path);
  const next = `${target}.${Deno.pid}.new`;
  try {
    Deno.writeTextFileSync(next, text, { mode: 0o600, createNew: true });
    const before = infoOf(path);
    const own = Deno.statSync(next);
    // An administrator may write what the node's own user reads.
    if (before?.uid != null && (before.uid !== own.uid || before.gid !== own.gid)) {
      Deno.chownSync(next, before.uid, before.gid);
    }
    Deno.renameSync(next, target);
  } catch (error) {
    if (!(error instanceof Deno.errors.AlreadyExists)) removeQuietly(next);
    throw new ConfigError(path, `cannot be written: ${reasonOf(error)}`, { code: "noSecretFile" });
  }
}

/** The file that a path leads to through links; the path itself if there is none yet. */
export function targetOf(path: string): string {
  return infoOf(path) === undefined ? path : Deno.realPathSync(path);
}

function removeQuietly(path: string): void {
  try {
    Deno.removeSync(path);
  } catch {
    // It was not made.
  }
}

function infoOf(path: string): Deno.FileInfo | undefined {
  try {
    return Deno.statSync(path);
  } catch {
    return undefined;
  }
}

/**
 * Calls `use` each time that one of the files is another one, or has another content. Returns how to end that.
 *
 * If `use` throws, it is called again at each look: the cause may pass, as a lack of descriptors does, and a token that
 * was taken back must not count for ever. `failed` hears of it once for each content.
 */
export function followFiles(
  paths: readonly string[],
  use: () => void,
  failed: (why: string) => void,
  lookMs: number = LOOK_MS,
): () => void {
  let known = paths.map(stateOf).join();
  let seen = known;
  let told: string | undefined;
  const timer = setInterval(() => {
    const now = paths.map(stateOf).join();
    // One that still changes is being written, and half of it could look like a whole one.
    const isSettled = now === seen;
    seen = now;
    if (!isSettled || now === known) return;
    try {
      use();
      known = now;
    } catch (error) {
      if (told !== now) failed(reasonOf(error));
      told = now;
    }
  }, lookMs);
  // A program that has nothing else to do may end.
  Deno.unrefTimer(timer);
  return () => clearInterval(timer);
}

function stateOf(path: string): string {
  const info = infoOf(path);
  return [info?.ino, info?.size, info?.mode, info?.mtime?.getTime(), info?.ctime?.getTime()].join(" ");
}

function reasonOf(error: unknown): string {
  return error instanceof Error ? error.message.split(" (os error")[0] ?? "" : String(error);
}
