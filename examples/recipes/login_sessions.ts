import { type Client, connect } from "@drafty/drafty/client";

/** `site` keeps logins apart, so that a session of "shop" is not valid for "admin". */
export function createSessions(client: Client, site: string, ttlMs = 30 * 60_000) {
  const prefix = `sessions/${site}/`;
  const isId = (cookie: string) => /^[0-9a-f-]{36}$/.test(cookie);
  return {
    /** Returns the session id, for a cookie with `HttpOnly`, `Secure` and `SameSite`. */
    async logIn(user: string) {
      const id = crypto.randomUUID();
      await client.put(prefix + id, user, { ttlMs });
      return id;
    },

    /** Returns the session's user and extends it, or undefined if it has ended. */
    async authenticate(id: string) {
      const session = isId(id) ? await client.get(prefix + id) : undefined;
      // Most requests cost no write: only those after a tenth of the TTL, or after `ttlMs` was changed.
      if (session && Math.abs(ttlMs - (session.ttlMs ?? 0)) > ttlMs / 10) {
        await client.touch(session.key, { ttlMs });
      }
      return session?.text;
    },

    async logOut(id: string) {
      if (isId(id)) await client.delete(prefix + id);
    },
  };
}

if (import.meta.main) {
  await using client = await connect(Deno.args);
  const sessions = createSessions(client, "shop");
  const id = await sessions.logIn("ada");
  console.log(await sessions.authenticate(id));
  await sessions.logOut(id);
}
