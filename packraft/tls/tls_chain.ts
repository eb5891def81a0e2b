/**
 * Keeps Deno from reading the certificates that a server sends after its own.
 *
 * Deno 2.9 parses them at the end of a handshake. If one is nonsense, that throws where nobody can catch it, so whoever
 * answers at an address could end the process that dials it. Nothing here needs them (`certificate_check.ts`).
 *
 * @module
 */

/** From now on a socket of `node:tls` shows only the other side's own certificate. The handshake checks what it did. */
export function hideTlsChain(socket: { getPeerCertificate(withChain?: boolean): unknown }): void {
  const show = socket.getPeerCertificate.bind(socket);
  // Not `show(false)`: Bun 1.2 then shows no certificate that can be checked.
  socket.getPeerCertificate = () => show();
}
