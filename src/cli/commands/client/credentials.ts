/**
 * Reads the access token from the environment or a file. There is no `--token` option, because command lines
 * are visible to every process on the host.
 *
 * @module
 */
import type { ClientOptions } from "../../../client/mod.ts";
import { TOKEN_PREFIX } from "../../../config/secrets.ts";
import { environmentVariable } from "../../environment.ts";
import { UsageError } from "../../errors.ts";
import type { ClientArguments } from "../../options.ts";
import { IoError, readSmallTextFile } from "../../terminal/io.ts";

/** A client's authentication and transport options. `platform` carries the TLS settings. */
export type Credentials = Pick<ClientOptions, "token" | "platform" | "insecure">;

/**
 * Loads the access token, if any. `--token-file` takes precedence over the environment.
 *
 * @throws {IoError} if the file cannot be read
 */
export function loadCredentials(args: ClientArguments): Credentials {
  const tokenFile = args.tokenFile;
  const token = tokenFile === undefined ? environmentVariable("DRAFTY_TOKEN") : undefined;
  if (token !== undefined) return { token };
  const path = tokenFile ?? environmentVariable("DRAFTY_TOKEN_FILE");
  return path === undefined ? {} : { token: createFileProvider(path, readTokenFile) };
}

/**
 * Returns a function that provides a file's current contents. The file is read now, so that errors are
 * reported early, and again on each call, so that a long-running command survives a rotation. A pipe is read
 * only once.
 */
export function createFileProvider(path: string, read: (path: string) => string): () => string {
  let text = read(path);
  return () => {
    try {
      if (Deno.statSync(path).isFile) text = read(path);
    } catch {
      // The file is probably being replaced. Keep using the previous contents.
    }
    return text;
  };
}

/**
 * Whether a token or a token file is specified. Does not read the file, which may be a pipe that can be read
 * only once.
 */
export function hasToken(args: ClientArguments): boolean {
  return args.tokenFile !== undefined ||
    (environmentVariable("DRAFTY_TOKEN") ?? environmentVariable("DRAFTY_TOKEN_FILE")) !== undefined;
}

/** Rejects a token passed as a name or path, before another error can echo the secret. */
export function requireNoToken(word: string, expected: string): void {
  if (!new RegExp(`^${TOKEN_PREFIX}[\\w-]{40,}$`).test(word)) return;
  throw new UsageError(`got a token instead of ${expected}`);
}

function readTokenFile(path: string): string {
  requireNoToken(path, "a file path; specify the token file, or set DRAFTY_TOKEN");
  let text: string;
  try {
    text = readSmallTextFile(path).trim();
  } catch (error) {
    throw new IoError(`cannot read token file ${path}`, error, "check the path and its permissions");
  }
  if (text !== "") return text;
  throw new UsageError(`token file ${path} is empty`);
}
