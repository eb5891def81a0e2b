/**
 * Keeps local traffic away from HTTP proxies. With `HTTP_PROXY` set, Deno's `fetch`, `Deno.openKv`, curl and
 * Python send even a request for 127.0.0.1 to the proxy, which cannot reach it. Nodes and clients use plain
 * sockets and are not affected. The demo, the tools and the tests do use those programs.
 *
 * @module
 */

/**
 * The loopback hosts, as a value for `NO_PROXY`. They must be listed, because Deno does not apply `*` to IP
 * addresses.
 */
export const LOOPBACK_HOSTS = "localhost,127.0.0.1,::1";

/**
 * Adds the loopback hosts to `NO_PROXY`, for this process and its children. Call it before the first `fetch`.
 * Requests to other hosts, such as downloads, still use the proxy.
 */
export function bypassProxyForLoopback(): void {
  if (Deno.permissions.querySync({ name: "env" }).state !== "granted") return;
  const exempt = Deno.env.get("NO_PROXY") || Deno.env.get("no_proxy") || "";
  const hosts = new Set([...exempt.split(","), ...LOOPBACK_HOSTS.split(",")]);
  hosts.delete("");
  // Set both spellings of the variable, because programs differ in which they read first.
  for (const name of ["NO_PROXY", "no_proxy"]) Deno.env.set(name, [...hosts].join());
}
