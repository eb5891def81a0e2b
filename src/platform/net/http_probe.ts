/**
 * An outgoing HTTP health check. It does not use `fetch`, which cannot be told to ignore `HTTP_PROXY`: a node
 * would ask the company's proxy about its peers, and conclude that none is ready.
 *
 * @module
 */
import type { Socket } from "node:net";
import { keepNetPermission, startTls, waitUntilOpen } from "../../sockets/mod.ts";

const SUCCESS = "HTTP/1.1 200";

/** Whether a GET succeeds in time. Verifies the certificate's host name, as any HTTP client would. */
export async function probeHttp(url: string, ca: string | undefined, timeoutMs: number): Promise<boolean> {
  const limit = new AbortController();
  const timer = setTimeout(() => limit.abort(), timeoutMs);
  try {
    const target = new URL(url);
    const socket = await open(target, ca, limit.signal);
    limit.signal.addEventListener("abort", () => socket.destroy());
    socket.write(`GET ${target.pathname} HTTP/1.1\r\nhost: ${target.host}\r\nconnection: close\r\n\r\n`);
    let response = "";
    for await (const chunk of socket) {
      response += chunk;
      if (response.length >= SUCCESS.length) break;
    }
    return response.startsWith(SUCCESS);
  } catch {
    return false;
  } finally {
    clearTimeout(timer);
    limit.abort();
  }
}

/**
 * Connects to the URL's host, with TLS for `https:`. It uses Node's sockets, because a handshake of
 * `Deno.startTls` with a silent peer cannot be cancelled.
 */
async function open(target: URL, ca: string | undefined, signal: AbortSignal): Promise<Socket> {
  const net = await import("node:net");
  const tls = target.protocol === "https:" ? await import("node:tls") : undefined;
  const host = target.hostname.replace(/^\[(.*)\]$/, "$1");
  const port = Number(target.port || (tls === undefined ? 80 : 443));
  const socket = keepNetPermission(net.connect({ host, port }));
  if (tls !== undefined) {
    return await startTls(socket, signal, () => tls.connect({ socket, host, ca, rejectUnauthorized: true }));
  }
  await waitUntilOpen(socket, signal);
  return socket;
}
