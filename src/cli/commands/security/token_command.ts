/**
 * `drafty token` adds, lists, rotates and removes access tokens. It edits the token file without contacting
 * any node.
 *
 * @module
 */
import {
  formatExpiry,
  formatTokenTable,
  type Grant,
  parseTokenFile,
  type Role,
  ROLES,
  type ScopeConfig,
} from "../../../auth/mod.ts";
import { type ClusterConfig, DEFAULT_CLUSTER_TOML, DEFAULT_CONFIG_PATH } from "../../../config/mod.ts";
import { TOKEN_PREFIX } from "../../../config/secrets.ts";
import { readPrivateText, replacePrivateText, resolveSymlinks } from "../../../runtime/deno/mod.ts";
import { DEFAULT_DATABASE, hasPlainKeys } from "../../../../packraft/mod.ts";
import type { Arguments } from "../../arguments.ts";
import { loadConfig } from "../../settings.ts";
import { requireNoToken } from "../client/credentials.ts";
import { CommandError, EXIT_CODES, UsageError } from "../../errors.ts";
import { parseTtlMs } from "../../values.ts";
import type { CliIo } from "../../terminal/io.ts";
import { jsonLine } from "../../formats/json.ts";
import { table } from "../../terminal/table.ts";
import { encodeKeyText, keyToJson } from "../../../formats/mod.ts";
import { formatKey } from "../../formats/key_syntax.ts";
import { parseKeyText } from "../../../formats/deno_kv/mod.ts";

/** With this much entropy, the hash needs no salt or key stretching. */
const TOKEN_BYTES = 32;
const DEFAULT_FILE = "tokens.toml";
/** The lock is normally held only briefly, so a longer wait is reported. */
const LOCK_NOTICE_MS = 1_000;

export async function runToken(args: Arguments, io: CliIo): Promise<number> {
  const [action, name, ...more] = args.positionals;
  if (args.flags.has("retire") && action !== "rotate") {
    throw new UsageError("--retire applies only to drafty token rotate NAME");
  }
  const isRotation = action === "rotate" && !args.flags.has("retire");
  if (args.values.has("overlap") && !isRotation) {
    throw new UsageError("--overlap applies only to drafty token rotate NAME, without --retire");
  }
  if (args.values.has("expires") && !isRotation && action !== "add") {
    throw new UsageError("--expires applies only to a new token; use it with drafty token add or rotate");
  }
  if (action === "list" && name === undefined) return list(args, io);
  if (
    name !== undefined && more.length === 0 &&
    (action === "add" || action === "rotate" || action === "remove")
  ) {
    // The action reloads the configuration under the lock, since a concurrent command may have set
    // `access.tokens`.
    using _lock = await lockDirectory(tokenFilePath(loadConfig(args), args), io);
    return await { add, rotate, remove }[action](name, args, io);
  }
  throw new UsageError(
    `invalid command "${["token", ...args.positionals].join(" ")}"; usage: drafty token add ` +
      "NAME --role ROLE | list | rotate NAME | remove NAME",
  );
}

async function add(name: string, args: Arguments, io: CliIo): Promise<number> {
  const role = parseRole(args);
  const scope = parseScope(args);
  if (role === "admin" && scope !== undefined) {
    throw new UsageError(
      "the admin role cannot be restricted; omit --db, --native and --prefix",
    );
  }
  const file = new TokenFile(args);
  if (file.grants.some((grant) => grant.name === name)) {
    throw new CommandError(
      "nameInUse",
      `token ${name} already exists; to replace it, use drafty token rotate`,
    );
  }
  const token = args.flags.has("certificate") ? undefined : newToken();
  const tokenHash = token === undefined ? undefined : await sha256(token);
  const before = file.text === "" || file.text.endsWith("\n\n") ? file.text : `${file.text.trimEnd()}\n\n`;
  file.write(
    before + formatTokenTable({ name, role, tokenHash, scope, expiresAtMs: parseDeadline("expires", args) }),
  );
  if (args.flags.has("json")) {
    io.out(jsonLine({ name, role, ...scope, token: token ?? null, file: file.path }));
  } else if (token !== undefined) io.out(`${token}\n`);
  else io.out(`added ${name}, authenticated by client certificate\n`);
  const configuration = file.updateConfiguration();
  if (configuration !== undefined) {
    io.err(`added [access] tokens = "${DEFAULT_FILE}" to ${configuration}; restart the nodes to apply it\n`);
  }
  return EXIT_CODES.success;
}

function list(args: Arguments, io: CliIo): number {
  const { grants } = new TokenFile(args);
  const isPrevious = (name: string, index: number) =>
    index < grants.findLastIndex((grant) => grant.name === name);
  if (args.flags.has("json")) {
    io.out(jsonLine(grants.map(({ name, role, scopes, tokenHash, expiresAtMs }, index) => ({
      name,
      role,
      scopes: scopes === "everywhere" ? null : scopes.map(({ database, prefix }) => ({
        database: database === "" ? null : database,
        prefix: prefix.length === 0 ? null : keyToJson(database, prefix),
      })),
      has_token: tokenHash !== undefined,
      ...expiresAtMs !== undefined && { expires: formatExpiry(expiresAtMs) },
      ...(isPrevious(name, index) ? { previous: true } : {}),
    }))));
  } else {
    const rows = grants.map((grant, index) => [
      grant.name,
      grant.role,
      formatScopes(grant),
      grant.tokenHash === undefined
        ? "certificate"
        : isPrevious(grant.name, index)
        ? "previous token (not retired)"
        : "token",
      describeExpiry(grant),
    ]);
    io.out(
      rows.length === 0 ? "no tokens\n" : table(["name", "role", "scope", "credential", "expires"], rows, io),
    );
  }
  return EXIT_CODES.success;
}

/**
 * Adds a token with the same name and permissions, so that clients keep their leases and sessions when they
 * switch.
 */
async function rotate(name: string, args: Arguments, io: CliIo): Promise<number> {
  const option = ["role", "db", "prefix", "native", "certificate"]
    .find((option) => args.values.has(option) || args.flags.has(option));
  if (option !== undefined) {
    throw new UsageError(`token rotate keeps the token's permissions; omit --${option}`);
  }
  if (args.flags.has("retire")) return remove(name, args, io);
  const file = new TokenFile(args);
  const { blocks, indexes } = findBlocks(file, name);
  const newest = blocks[indexes.at(-1) ?? 0] ?? "";
  const { tokenHash: oldHash, expiresAtMs } = parseTokenFile(newest, file.path)[0] ?? {};
  if (oldHash === undefined) {
    throw new CommandError("noSuchName", `${name} has only a certificate; renew it with drafty cert client`);
  }
  if (expiresAtMs !== undefined && !args.values.has("expires")) {
    throw new UsageError(
      `token ${name} has an expiry time; specify the new token's, such as --expires 90d or --expires never`,
    );
  }
  const overlapEndMs = parseDeadline("overlap", args);
  const previous = blocks.map((block, index) => {
    if (overlapEndMs === undefined || !indexes.includes(index)) return block;
    return withExpiry(
      block,
      Math.min(overlapEndMs, parseTokenFile(block, file.path)[0]?.expiresAtMs ?? Infinity),
    );
  });
  const token = newToken();
  const copy = newest.replace(/^\s*#.*\n?/gm, "").replaceAll(oldHash.toHex(), (await sha256(token)).toHex());
  file.write(
    `${previous.join("").trimEnd()}\n\n${withExpiry(copy, parseDeadline("expires", args)).trim()}\n`,
  );
  io.out(args.flags.has("json") ? jsonLine({ name, token, file: file.path }) : `${token}\n`);
  io.err(
    overlapEndMs !== undefined
      ? `the previous token expires by ${formatExpiry(overlapEndMs)}\n`
      : `the previous token stays valid; once no client uses it, repeat this command with --retire\n`,
  );
  return EXIT_CODES.success;
}

/** Converts a duration option to a Unix time in milliseconds. */
function parseDeadline(option: string, { values }: Arguments): number | undefined {
  const text = values.get(option) ?? "never";
  return text === "never" ? undefined : Date.now() + parseTtlMs(option, text);
}

/** Replaces the expiry time in a `[[tokens]]` block. It goes first, so that truncation cannot remove it. */
function withExpiry(block: string, expiresAtMs: number | undefined): string {
  const line = expiresAtMs === undefined ? "" : `expires = "${formatExpiry(expiresAtMs)}"\n`;
  return block.replace(/^[ \t]*["']?expires["']?\s*=[^\n]*\n?/m, "").replace(/\]\][^\n]*\n/, `$&${line}`);
}

function describeExpiry({ expiresAtMs }: Grant): string {
  if (expiresAtMs === undefined) return "never";
  return `${formatExpiry(expiresAtMs)}${expiresAtMs <= Date.now() ? " (expired)" : ""}`;
}

/** Removes every token with this name or, for `rotate --retire`, all but the newest. */
function remove(name: string, args: Arguments, io: CliIo): number {
  const file = new TokenFile(args);
  const { blocks, indexes } = findBlocks(file, name);
  const keepsNewest = args.flags.has("retire");
  if (keepsNewest) indexes.pop();
  if (indexes.length === 0) {
    throw new CommandError(
      "noSuchName",
      `${name} has no previous token to retire; rotate it without --retire first`,
    );
  }
  const kept = blocks.map((block, i) => indexes.includes(i) ? trailingComments(block) : block);
  file.write(kept.join("").replace(/\n{3,}/g, "\n\n"));
  const text = keepsNewest ? `retired the previous tokens of ${name}\n` : `removed ${name}\n`;
  io.out(args.flags.has("json") ? jsonLine({ ok: true, name }) : text);
  return EXIT_CODES.success;
}

/** Splits the file at each `[[tokens]]`, and finds the blocks with this name, oldest first. */
function findBlocks(file: TokenFile, name: string): { blocks: string[]; indexes: number[] } {
  requireNoToken(name, "a token name; see drafty token list");
  const blocks = file.text.split(/^(?=\s*\[\[\s*tokens\s*\]\])/m);
  const parseBlock = (i: number) => parseTokenFile(blocks[i] ?? "", file.path);
  const indexes = [...blocks.keys()].filter((i) => parseBlock(i).some((grant) => grant.name === name));
  if (indexes.length === 0) {
    const known = [...new Set(file.grants.map((grant) => grant.name))].join(", ") || "none";
    throw new CommandError("noSuchName", `token ${name} not found; existing tokens: ${known}`);
  }
  if (indexes.some((i) => parseBlock(i).length > 1)) {
    throw new CommandError(
      "badConfiguration",
      `${file.path} has no separate [[tokens]] table for ${name}, so other tokens would be ` +
        "affected; edit the file manually",
    );
  }
  return { blocks, indexes };
}

/** Comments at the end of a block belong to the next token. */
function trailingComments(block: string): string {
  const lines = block.split("\n");
  const end = lines.findLastIndex((line) => /^\s*[^#\s]/.test(line));
  return lines.slice(end + 1).join("\n").trimStart();
}

/** The configured token file, or the default one if none is configured yet. */
class TokenFile {
  readonly #config: ClusterConfig;
  readonly path: string;
  readonly text: string;
  readonly grants: readonly Grant[];

  constructor(args: Arguments) {
    this.#config = loadConfig(args);
    this.path = tokenFilePath(this.#config, args);
    this.text = fileExists(this.path) ? readPrivateText(this.path) : "";
    this.grants = parseTokenFile(this.text, this.path);
  }

  /** Validates `text` before replacing the file. */
  write(text: string): void {
    parseTokenFile(text, this.path);
    replacePrivateText(this.path, text);
  }

  /**
   * Sets `access.tokens` if it is unset, writing the built-in configuration to a file if necessary. Returns
   * the configuration's path if it was changed.
   */
  updateConfiguration(): string | undefined {
    const { source, tokensFile } = this.#config;
    if (tokensFile !== undefined) return undefined;
    const [path, text] = fileExists(source)
      ? [source, Deno.readTextFileSync(source)]
      : [DEFAULT_CONFIG_PATH, DEFAULT_CLUSTER_TOML];
    const line = `tokens = ${JSON.stringify(DEFAULT_FILE)}\n`;
    const header = /^\s*\[\s*["']?access["']?\s*\][^\n]*\n?/m;
    const changed = header.test(text)
      ? text.replace(header, (found) => (found.endsWith("\n") ? found : `${found}\n`) + line)
      : `${text.trimEnd()}\n\n[access]\n${line}`;
    Deno.writeTextFileSync(path, changed);
    return path;
  }
}

function tokenFilePath({ tokensFile }: ClusterConfig, { values }: Arguments): string {
  return tokensFile ?? `${parentDirectory(values.get("config") ?? "")}${DEFAULT_FILE}`;
}

function parentDirectory(path: string): string {
  return path.slice(0, path.lastIndexOf("/") + 1);
}

/**
 * Serializes edits, since a lost update could resurrect a removed token. Locks the directory because the file
 * is replaced by a rename, and resolves symlinks first so that all paths to the file share one lock.
 */
async function lockDirectory(path: string, io: CliIo): Promise<Disposable | undefined> {
  let directory: Deno.FsFile | undefined;
  let timer: ReturnType<typeof setTimeout> | undefined;
  try {
    const name = parentDirectory(resolveSymlinks(path)) || ".";
    directory = Deno.openSync(name);
    const notice = `waiting for another process to release its lock (flock) on directory ${name}\n`;
    timer = setTimeout(() => io.err(notice), LOCK_NOTICE_MS);
    await directory.lock(true);
  } catch {
    // Some file systems do not support flock. A missing directory is reported by the write.
  }
  clearTimeout(timer);
  return directory;
}

function fileExists(path: string): boolean {
  try {
    return Deno.statSync(path).isFile;
  } catch {
    return false;
  }
}

export function newToken(): string {
  const bytes = crypto.getRandomValues(new Uint8Array(TOKEN_BYTES));
  return TOKEN_PREFIX + bytes.toBase64({ alphabet: "base64url", omitPadding: true });
}

export async function sha256(text: string): Promise<Uint8Array> {
  return new Uint8Array(await crypto.subtle.digest("SHA-256", new TextEncoder().encode(text)));
}

function parseRole({ values }: Arguments): Role {
  const role = ROLES.find((known) => known === values.get("role"));
  if (role !== undefined) return role;
  throw new UsageError(`--role is ${values.get("role") ?? "missing"}; expected read, write or admin`);
}

function parseScope({ flags, values }: Arguments): ScopeConfig | undefined {
  const [database, prefix] = [values.get("db"), values.get("prefix")];
  const isNative = flags.has("native");
  if (isNative && database !== undefined) {
    throw new UsageError("--native and --db are mutually exclusive");
  }
  if (prefix === undefined) return database === undefined ? isNative ? {} : undefined : { database };
  if (database && hasPlainKeys(database)) return { database, prefix };
  if (prefix.startsWith("[") && !isNative) {
    return { database: database ?? DEFAULT_DATABASE, prefix: parseTuple(prefix) };
  }
  if (database === undefined) return { prefix };
  if (encodeKeyText(prefix).length > 0) return { database, prefix: parseKeyText(prefix) as string[] };
  throw new UsageError(`--prefix is empty; omit it to grant all of database ${database}`);
}

function parseTuple(text: string): (string | number | boolean)[] {
  let parts: unknown;
  try {
    parts = JSON.parse(text);
  } catch {
    parts = undefined;
  }
  const isPart = (part: unknown) => ["string", "number", "boolean"].includes(typeof part);
  if (Array.isArray(parts) && parts.every(isPart)) return parts;
  throw new UsageError(
    `invalid --prefix ${text}: expected a JSON array of strings, numbers and booleans, such as '["users",1]'`,
  );
}

function formatScopes({ scopes }: Grant): string {
  if (scopes === "everywhere") return "everything";
  return scopes.map(({ database, prefix }) => {
    const location = database === "" ? "plain keys" : `database ${database}`;
    return prefix.length === 0 ? location : `${location}, ${formatKey(database, prefix)}...`;
  }).join("; ");
}
