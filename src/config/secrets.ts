/**
 * Detects and redacts secrets. Users sometimes paste one where a path is expected, and errors echo their
 * input.
 *
 * This file has no imports, because the CLI loads it for every command.
 *
 * @module
 */

/** The prefix of the access tokens that drafty generates. It lets secret scanners recognize leaked ones. */
export const TOKEN_PREFIX = "drafty_";

/**
 * The regular expression for a generated token: the prefix and 32 random bytes in base64url. Requiring a
 * capital letter excludes typical directory and cluster names.
 */
const TOKEN = `${TOKEN_PREFIX}(?=[\\w-]*[A-Z])[\\w-]{43}`;
/**
 * Matches a private key as PEM, as a bare PEM body, or as base64-encoded PEM. The last two forms must contain
 * a digit and no "_", which tells them from most long paths.
 */
const PRIVATE_KEY = /-BEGIN .*PRIVATE KEY|^(?=\D*\d)(M[CEHI]|LS0t)[A-Za-z\d+/=\s]{60,}$/;

/** Whether a value is a token or a private key. */
export function isSecret(value: unknown): boolean {
  return typeof value === "string" && (new RegExp(`^${TOKEN}$`).test(value) || PRIVATE_KEY.test(value));
}

export function redactTokens(text: string): string {
  return text.replaceAll(new RegExp(`${TOKEN}[\\w-]*`, "g"), "(redacted token)");
}
