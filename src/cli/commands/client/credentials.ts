/**
 * How a command shows a cluster who asks: with a token from the environment or from a file. There is no option for the
 * token itself, because every program on a machine can read the command lines of the others.
 *
 * @module
 */
import type { ClientOptions } from "../../../client/mod.ts";
import { TOKEN_START } from "../../../config/secrets.ts";
import type { Arguments, Option } from "../../arguments.ts";
import { environmentVariable } from "../../environment.ts";
import { UsageError } from "../../errors.ts";
import { IoError } from "../../terminal/io.ts";

export const TOKEN_FILE_OPTION: Option = {
  name: "token-file",
  value: "FILE",
  summary: "read the access token from a file (default: DRAFTY_TOKEN or DRAFTY_TOKEN_FILE)",
};

export const INSECURE_OPTION: Option = {
  name: "insecure",
  destructive: true,
  summary: "allow sending the token without TLS to a non-loopback host",
};

/** The options of a client that say who it is, and how it connects: TLS is a part of its platform. */
export type Credentials = Pick<ClientOptions, "token" | "platform" | "insecure">;

/** The option wins over the environment. @throws {IoError} if the file cannot be read */
export function credentialsOf({ values }: Pick<Arguments, "values">): Credentials {
  const given = values.get("token-file");
  const token = given === undefined ? environmentVariable("DRAFTY_TOKEN") : undefined;
  if (token !== undefined) return { token };
  const path = given ?? environmentVariable("DRAFTY_TOKEN_FILE");
  return path === undefined ? {} : { token: tokenIn(path) };
}

/** Whether a token is given. This reads no file: a pipe can be read only once. */
export function hasToken({ values }: Pick<Arguments, "values">): boolean {
  return values.has("token-file") ||
    (environmentVariable("DRAFTY_TOKEN") ?? environmentVariable("DRAFTY_TOKEN_FILE")) !== undefined;
}

/** Refuses a token in the place of a name or a path: an error that repeated the word would print the secret. */
export function requireNoToken(word: string, wanted: string): void {
  if (!new RegExp(`^${TOKEN_START}[\\w-]{40,}$`).test(word)) return;
  throw new UsageError(`a token was given in the place of ${wanted}`);
}

function tokenIn(path: string): string {
  requireNoToken(path, "its file; name the file, or put the token into DRAFTY_TOKEN");
  let text: string;
  try {
    text = Deno.readTextFileSync(path).trim();
  } catch (error) {
    throw new IoError(`cannot read the token in ${path}`, error, "name a file that can be read");
  }
  if (text !== "") return text;
  throw new UsageError(`${path} is empty; write the token into it`);
}
