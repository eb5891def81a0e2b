/**
 * What secrets look like. People put them in the place of their paths, and errors repeat what was given.
 *
 * This file imports nothing: the command line loads it for every command.
 *
 * @module
 */

/** How every token begins. Programs that look for secrets where none should be can find this. */
export const TOKEN_START = "drafty_";

/** 32 random bytes in base64 follow. They have a capital, which a long name of a directory or a cluster has not. */
const TOKEN = `${TOKEN_START}(?=[\\w-]*[A-Z])[\\w-]{43}`;
/** In PEM, as the base64 in that, or as the base64 of that. Base64 has digits and no "_", unlike most long paths. */
const PRIVATE_KEY = /-BEGIN .*PRIVATE KEY|^(?=\D*\d)(M[CEHI]|LS0t)[A-Za-z\d+/=\s]{60,}$/;

/** Whether a value is a token or a private key. */
export function isSecret(value: unknown): boolean {
  return typeof value === "string" && (new RegExp(`^${TOKEN}$`).test(value) || PRIVATE_KEY.test(value));
}

export function withoutTokens(text: string): string {
  return text.replaceAll(new RegExp(`${TOKEN}[\\w-]*`, "g"), "(a token)");
}
