/**
 * Reads the access token from the environment or a file. There is no `--token` option, because command lines
 * are visible to every process on the host.
 *
 * @module
 */
import type { ClientOptions } from "../../../client/mod.ts";
import { TOKEN_PREFIX } from "../../../config/secrets.ts";
import type { Arguments, Option } from "../../arguments.ts";
import { environmentVariable } from "../../environment.ts";
import { UsageError } from "../../errors.ts";
import { IoError } from "../../terminal/io.ts";

export const TOKEN_FILE_OPTION: Option = {
  name: "token-file",
  value: "FILE",
  summary: "read the access token from a file (default: DRAFTY_TOKEN or DRAFTY_TOKEN_FILE)",
};

export const CA_OPTION: Option = {
  name: "ca",
  value: "FILE",
  summary: "use TLS and trust this CA (default: DRAFTY_TLS_CA, or tls.ca in the configuration)",
};

export const INSECURE_OPTION: Option = {
  name: "insecure",
  destructive: true,
  summary: "allow sending the token without TLS to a non-loopback host",
};

/** A client's authentication and transport options. `platform` carries the TLS settings. */
export type Credentials = Pick<ClientOptions, "token" | "platform" | "insecure">;

/** `--token-file` takes precedence over the environment. @throws {IoError} if the file cannot be read */
export function loadCredentials({ values }: Pick<Arguments, "values">): Credentials {
  const tokenFile = values.get("token-file");
  const token = tokenFile === undefined ? environmentVariable("DRAFTY_TOKEN") : undefined;
  if (token !== undefined) return { token };
  const path = tokenFile ?? environmentVariable("DRAFTY_TOKEN_FILE");
  return path === undefined ? {} : { token: createFileProvider(path, readTokenFile) };
}

/**
 * Reads a file now, so that errors are reported early, and again on each call, so that a long-running command
 * survives a rotation. A pipe can be read only once.
 */
export function createFileProvider(path: string, read: (path: string) => string): () => string {
  let text = read(path);
  return () => {
    try {
      if (Deno.statSync(path).isFile) text = read(path);
    } catch {
      // The file is being replaced.
    }
    return text;
  };
}

/** Does not read the token file, which may be a pipe that can be read only once. */
export function hasToken({ values }: Pick<Arguments, "values">): boolean {
  return values.has("token-file") ||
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
    text = Deno.readTextFileSync(path).trim();
  } catch (error) {
    throw new IoError(`cannot read token file ${path}`, error, "check the path and its permissions");
  }
  if (text !== "") return text;
  throw new UsageError(`token file ${path} is empty`);
}
