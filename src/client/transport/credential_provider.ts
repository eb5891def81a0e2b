/**
 * Credentials that can change while a client runs.
 *
 * @module
 */

/**
 * Returns the current credentials. It is called for each new connection. If it fails or returns invalid
 * credentials, the client uses the last valid ones.
 */
export type CredentialProvider<Credentials> = () => Credentials | Promise<Credentials>;

/**
 * Wraps `load` so that it returns the last valid credentials, if there are any, when loading fails.
 * Credential files are briefly missing or inconsistent during a rotation, which must not terminate a watch.
 */
export function keepLastValid<Credentials>(load: () => Promise<Credentials>): () => Promise<Credentials> {
  let last: Credentials | undefined;
  return async () => {
    try {
      return last = await load();
    } catch (error) {
      if (last === undefined) throw error;
      return last;
    }
  };
}
