/**
 * `drafty token` makes, lists and removes the tokens of a cluster. It changes the file that the nodes read, and asks no
 * node.
 *
 * @module
 */
import {
  type Grant,
  parseTokenFile,
  type Role,
  ROLES,
  type ScopeText,
  tokenText,
} from "../../../auth/mod.ts";
import {
  type ClusterConfig,
  DEFAULT_CLUSTER_TOML,
  DEFAULT_CONFIG_PATH,
  loadClusterConfig,
} from "../../../config/mod.ts";
import { TOKEN_START } from "../../../config/secrets.ts";
import { readPrivateText, replacePrivateText, targetOf } from "../../../platform/deno/mod.ts";
import { DEFAULT_DATABASE } from "../../../../packraft/mod.ts";
import type { Arguments } from "../../arguments.ts";
import { requireNoToken } from "../client/credentials.ts";
import { CommandError, EXIT_CODES, UsageError } from "../../errors.ts";
import type { CliIo } from "../../terminal/io.ts";
import { jsonLine } from "../../formats/json.ts";
import { table } from "../../terminal/table.ts";
import { jsonOfKey, keyText } from "../../formats/key_syntax.ts";

/** Nobody can guess this many bytes, so the hash needs no salt and no slow function. */
const TOKEN_BYTES = 32;
const DEFAULT_FILE = "tokens.toml";
/** Another command holds the lock for a moment only. After this long, people should know what keeps theirs. */
const SILENCE_MS = 1_000;

export async function runToken(given: Arguments, io: CliIo): Promise<number> {
  const [action, name, ...more] = given.positionals;
  if (given.flags.has("retire") && action !== "rotate") {
    throw new UsageError("--retire applies only to drafty token rotate NAME");
  }
  if (action === "list" && name === undefined) return list(given, io);
  if (
    name !== undefined && more.length === 0 &&
    (action === "add" || action === "rotate" || action === "remove")
  ) {
    // The configuration is read again under the lock: the command before may have named the file in it.
    using _lock = await lockedFolderOf(pathOf(loadClusterConfig(given.values.get("config")), given), io);
    return await { add, rotate, remove }[action](name, given, io);
  }
  throw new UsageError(
    `"${
      ["token", ...given.positionals].join(" ")
    }" is not understood; give drafty token add NAME --role ROLE, ` +
      "drafty token list, drafty token rotate NAME, or drafty token remove NAME",
  );
}

async function add(name: string, given: Arguments, io: CliIo): Promise<number> {
  const role = roleOf(given);
  const scope = scopeOf(given);
  if (role === "admin" && scope !== undefined) {
    throw new UsageError(
      "an admin may do everything, so --db, --native and --prefix limit nothing; leave them out",
    );
  }
  const file = new TokenFile(given);
  if (file.grants.some((grant) => grant.name === name)) {
    throw new CommandError(
      "nameInUse",
      `there is a token ${name} already; to replace it, use drafty token rotate`,
    );
  }
  const token = given.flags.has("certificate") ? undefined : newToken();
  const tokenHash = token === undefined ? undefined : await sha256(token);
  const before = file.text === "" || file.text.endsWith("\n\n") ? file.text : `${file.text.trimEnd()}\n\n`;
  file.write(before + tokenText({ name, role, tokenHash, scope }));
  if (given.flags.has("json")) {
    io.out(jsonLine({ name, role, ...scope, token: token ?? null, file: file.path }));
  } else if (token !== undefined) io.out(`${token}\n`);
  else io.out(`a client certificate for ${name} will do\n`);
  const configuration = file.tellConfiguration();
  if (configuration !== undefined) {
    io.err(`${configuration} now says [access] tokens = "${file.path}": start the nodes anew
`);
  }
  return EXIT_CODES.done;
}

function list(given: Arguments, io: CliIo): number {
  const { grants } = new TokenFile(given);
  const isPrevious = (name: string, index: number) =>
    index < grants.findLastIndex((grant) => grant.name === name);
  if (given.flags.has("json")) {
    io.out(jsonLine(grants.map(({ name, role, scopes, tokenHash }, index) => ({
      name,
      role,
      scopes: scopes === "everywhere" ? null : scopes.map(({ space, prefix }) => ({
        database: space === "" ? null : space,
        prefix: prefix.length === 0 ? null : jsonOfKey(space, prefix),
      })),
      has_token: tokenHash !== undefined,
      ...(isPrevious(name, index) ? { previous: true } : {}),
    }))));
  } else {
    const rows = grants.map((grant, index) => [
      grant.name,
      grant.role,
      scopesText(grant),
      grant.tokenHash === undefined
        ? "certificate"
        : isPrevious(grant.name, index)
        ? "previous token (not retired)"
        : "token",
    ]);
    io.out(rows.length === 0 ? "no tokens\n" : table(["name", "role", "for", "known by"], rows, io));
  }
  return EXIT_CODES.done;
}

/** Adds a token with the same name and rights, so that clients can switch to it and keep their leases and sessions. */
async function rotate(name: string, given: Arguments, io: CliIo): Promise<number> {
  const option = ["role", "db", "prefix", "native", "certificate"]
    .find((option) => given.values.has(option) || given.flags.has(option));
  if (option !== undefined) throw new UsageError(`token rotate keeps the token's rights; omit --${option}`);
  if (given.flags.has("retire")) return remove(name, given, io);
  const file = new TokenFile(given);
  const { blocks, indexes } = findBlocks(file, name);
  const newest = blocks[indexes.at(-1) ?? 0] ?? "";
  const oldHash = parseTokenFile(newest, file.path)[0]?.tokenHash;
  if (oldHash === undefined) {
    throw new CommandError("noSuchName", `${name} has only a certificate; renew it with drafty cert client`);
  }
  const token = newToken();
  const copy = newest.replace(/^\s*#.*\n?/gm, "").replaceAll(oldHash.toHex(), (await sha256(token)).toHex());
  file.write(`${file.text.trimEnd()}\n\n${copy.trim()}\n`);
  io.out(given.flags.has("json") ? jsonLine({ name, token, file: file.path }) : `${token}\n`);
  io.err(`the previous token stays valid; once no client uses it, repeat this command with --retire\n`);
  return EXIT_CODES.done;
}

/** Removes every token with this name or, for `rotate --retire`, all but the newest. */
function remove(name: string, given: Arguments, io: CliIo): number {
  const file = new TokenFile(given);
  const { blocks, indexes } = findBlocks(file, name);
  const keepsNewest = given.flags.has("retire");
  if (keepsNewest) indexes.pop();
  if (indexes.length === 0) {
    throw new CommandError(
      "noSuchName",
      `${name} has no previous token to retire; rotate it without --retire first`,
    );
  }
  const kept = blocks.map((block, at) => indexes.includes(at) ? commentsAtEndOf(block) : block);
  file.write(kept.join("").replace(/\n{3,}/g, "\n\n"));
  const text = keepsNewest ? `retired the previous tokens of ${name}\n` : `removed ${name}\n`;
  io.out(given.flags.has("json") ? jsonLine({ ok: true, name }) : text);
  return EXIT_CODES.done;
}

/** Splits the file at each `[[tokens]]`, and finds the blocks with this name, oldest first. */
function findBlocks(file: TokenFile, name: string): { blocks: string[]; indexes: number[] } {
  requireNoToken(name, "its name; drafty token list shows the names");
  const blocks = file.text.split(/^(?=\s*\[\[\s*tokens\s*\]\])/m);
  const tokensIn = (at: number) => parseTokenFile(blocks[at] ?? "", file.path);
  const indexes = [...blocks.keys()].filter((at) => tokensIn(at).some((grant) => grant.name === name));
  if (indexes.length === 0) {
    const known = [...new Set(file.grants.map((grant) => grant.name))].join(", ") || "none";
    throw new CommandError("noSuchName", `there is no token ${name}; there are: ${known}`);
  }
  if (indexes.some((at) => tokensIn(at).length > 1)) {
    throw new CommandError(
      "badConfiguration",
      `${file.path} has no [[tokens]] for ${name} alone, and others would be affected; edit the file by hand`,
    );
  }
  return { blocks, indexes };
}

/** The comments behind a token: they are about the next one. */
function commentsAtEndOf(block: string): string {
  const lines = block.split("\n");
  const end = lines.findLastIndex((line) => /^\s*[^#\s]/.test(line));
  return lines.slice(end + 1).join("\n").trimStart();
}

/** The file of tokens that a configuration names, or is to name. */
class TokenFile {
  readonly #config: ClusterConfig;
  readonly path: string;
  readonly text: string;
  readonly grants: readonly Grant[];

  constructor(given: Arguments) {
    this.#config = loadClusterConfig(given.values.get("config"));
    this.path = pathOf(this.#config, given);
    this.text = isThere(this.path) ? readPrivateText(this.path) : "";
    this.grants = parseTokenFile(this.text, this.path);
  }

  /** Throws, and changes nothing, if this is not a valid token file. */
  write(text: string): void {
    parseTokenFile(text, this.path);
    replacePrivateText(this.path, text);
  }

  /**
   * Names the file in the configuration, if that names none. Returns the path of the configuration if it was changed. The
   * built-in one becomes a file.
   */
  tellConfiguration(): string | undefined {
    const { source, tokensFile } = this.#config;
    if (tokensFile !== undefined) return undefined;
    const [path, text] = isThere(source)
      ? [source, Deno.readTextFileSync(source)]
      : [DEFAULT_CONFIG_PATH, DEFAULT_CLUSTER_TOML];
    const line = `tokens = ${JSON.stringify(this.path)}\n`;
    const header = /^\s*\[\s*["']?access["']?\s*\][^\n]*\n?/m;
    const changed = header.test(text)
      ? text.replace(header, (found) => (found.endsWith("\n") ? found : `${found}\n`) + line)
      : `${text.trimEnd()}\n\n[access]\n${line}`;
    Deno.writeTextFileSync(path, changed);
    return path;
  }
}

function pathOf({ tokensFile }: ClusterConfig, { values }: Arguments): string {
  return tokensFile ?? `${folderOf(values.get("config") ?? "")}${DEFAULT_FILE}`;
}

function folderOf(path: string): string {
  return path.slice(0, path.lastIndexOf("/") + 1);
}

/**
 * Waits until no other command changes the file. Else one would undo the other, and could bring back a removed token.
 * The lock is on the folder, because the file is replaced. It is the folder of the file itself: links to it may be in
 * several.
 */
async function lockedFolderOf(path: string, io: CliIo): Promise<Disposable | undefined> {
  let folder: Deno.FsFile | undefined;
  let waiting: ReturnType<typeof setTimeout> | undefined;
  try {
    const name = folderOf(targetOf(path)) || ".";
    folder = Deno.openSync(name);
    const notice =
      `waits: another program has locked the folder ${name} (flock); this goes on when that lets go\n`;
    waiting = setTimeout(() => io.err(notice), SILENCE_MS);
    await folder.lock(true);
  } catch {
    // Some file systems have no such locks. If the folder is missing, the write says so.
  }
  clearTimeout(waiting);
  return folder;
}

function isThere(path: string): boolean {
  try {
    return Deno.statSync(path).isFile;
  } catch {
    return false;
  }
}

function newToken(): string {
  const bytes = crypto.getRandomValues(new Uint8Array(TOKEN_BYTES));
  return TOKEN_START + bytes.toBase64({ alphabet: "base64url", omitPadding: true });
}

async function sha256(text: string): Promise<Uint8Array> {
  return new Uint8Array(await crypto.subtle.digest("SHA-256", new TextEncoder().encode(text)));
}

function roleOf({ values }: Arguments): Role {
  const role = ROLES.find((known) => known === values.get("role"));
  if (role !== undefined) return role;
  throw new UsageError(`--role is ${values.get("role") ?? "missing"}; give read, write or admin`);
}

function scopeOf({ flags, values }: Arguments): ScopeText | undefined {
  const [space, prefix] = [values.get("db"), values.get("prefix")];
  const isNative = flags.has("native");
  if (isNative && space !== undefined) {
    throw new UsageError("--native and --db exclude each other; give one");
  }
  if (prefix === undefined) return space === undefined ? isNative ? {} : undefined : { database: space };
  if (prefix.startsWith("[") && !isNative) {
    return { database: space ?? DEFAULT_DATABASE, prefix: tupleOf(prefix) };
  }
  if (space === undefined) return { prefix };
  throw new UsageError(
    `--prefix ${prefix} is no tuple, and database ${space} has no other keys; give '["${prefix}"]'`,
  );
}

function tupleOf(text: string): (string | number | boolean)[] {
  let parts: unknown;
  try {
    parts = JSON.parse(text);
  } catch {
    parts = undefined;
  }
  const isPart = (part: unknown) => ["string", "number", "boolean"].includes(typeof part);
  if (Array.isArray(parts) && parts.every(isPart)) return parts;
  throw new UsageError(
    `--prefix ${text} is no list of text, numbers, true and false in JSON; give '["users",1]'`,
  );
}

function scopesText({ scopes }: Grant): string {
  if (scopes === "everywhere") return "everything";
  return scopes.map(({ space, prefix }) => {
    const where = space === "" ? "plain keys" : `database ${space}`;
    return prefix.length === 0 ? where : `${where}, ${keyText(space, prefix)}...`;
  }).join("; ");
}
