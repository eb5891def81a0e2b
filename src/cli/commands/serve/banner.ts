/**
 * The banner that `drafty serve` and `drafty dev` show once they are listening.
 *
 * @module
 */

interface Banner {
  readonly title: string;
  /** Client addresses, as `HOST:PORT`. */
  readonly servers: readonly string[];
  /** Empty without an HTTP port. */
  readonly httpUrls: readonly string[];
  /** Further rows, by label. */
  readonly details: Readonly<Record<string, string>>;
  /** Commands to try next. */
  readonly commands: readonly string[];
}

export function formatBanner({ title, servers, httpUrls, details, commands }: Banner): string {
  const rows = Object.entries({
    Client: servers.join(),
    ...(httpUrls.length > 0 &&
      { Dashboard: `${httpUrls[0]}/`, HTTP: `${httpUrls.join()} (JSON API, Deno KV, etcd)` }),
    ...details,
  }).map(([label, value]) => `  ${label.padEnd(11)}${value}\n`);
  return `${title}. Press Ctrl-C to stop.\n\n${rows.join("")}\nTry: ${commands.join("\n     ")}\n\n`;
}
