/**
 * An outgoing HTTP health check.
 *
 * @module
 */

/** Whether a GET succeeds in time. Verifies the certificate's host name, as any HTTP client would. */
export async function probeHttp(url: string, ca: string | undefined, timeoutMs: number): Promise<boolean> {
  const limit = new AbortController();
  const timer = setTimeout(() => limit.abort(), timeoutMs);
  try {
    // A pooled connection could outlive its peer's host, or a CA rotation.
    using client = Deno.createHttpClient({ caCerts: ca === undefined ? [] : [ca] });
    const response = await fetch(url, { client, redirect: "error", signal: limit.signal });
    await response.body?.cancel();
    return response.ok;
  } catch {
    return false;
  } finally {
    clearTimeout(timer);
  }
}
