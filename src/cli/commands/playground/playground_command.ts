/**
 * `drafty playground` serves the playground's static files, or writes them to a folder.
 *
 * @module
 */
import { createSite, serveFile, type Site } from "../../../api/web/mod.ts";
import type { Arguments } from "../../arguments.ts";
import { UsageError } from "../../errors.ts";
import type { CliIo } from "../../terminal/io.ts";
import { parseIntegerOption } from "../../values.ts";
import { loadPlayground } from "./playground_files.ts";

const DEFAULT_PORT = 9300;
const RUN_OPTIONS = ["seed", "scenario", "bug", "nodes", "storm"];

export async function runPlayground(args: Arguments, io: CliIo): Promise<number> {
  const [extra] = args.positionals;
  if (extra !== undefined) {
    throw new UsageError(`unexpected argument "${extra}"; playground takes only options`);
  }
  const port = parseIntegerOption(args, "port", 0, 65_535);
  const fragment = createFragment(args);
  const site = createSite(await loadPlayground());
  const folder = args.values.get("out");
  if (folder !== undefined) {
    await Deno.mkdir(folder, { recursive: true }).catch(() => {}); // saving reports the problem
    for (const [name, text] of site) io.save(`${folder}/${name}`, new TextEncoder().encode(text));
    io.out(`Wrote ${site.size} files to ${folder}. Serve them over HTTP and open index.html${fragment}\n`);
    return 0;
  }
  const host = args.values.get("host") ?? "127.0.0.1";
  const server = listen(site, host, port);
  const url = `http://${host.includes(":") ? `[${host}]` : host}:${server.addr.port}/${fragment}`;
  io.out(`Open the playground at ${url}\nPress Ctrl-C to stop.\n`);
  await server.finished;
  return 0;
}

function listen(site: Site, hostname: string, port: number | undefined): Deno.HttpServer<Deno.NetAddr> {
  try {
    return Deno.serve(
      { hostname, port: port ?? DEFAULT_PORT, onListen() {} },
      ({ url }) => {
        const { body, ...head } = serveFile(site, URL.parse(url)?.pathname.slice(1) || "index.html");
        return new Response(body, head);
      },
    );
  } catch (error) {
    if (port === undefined && error instanceof Deno.errors.AddrInUse) return listen(site, hostname, 0);
    const reason = error instanceof Error ? error.message : error;
    throw new UsageError(
      `cannot listen on ${hostname} port ${port ?? DEFAULT_PORT}: ${reason}; change --host or --port`,
    );
  }
}

/** Passes the run options on to the page, which validates them: only it knows the scenarios and bugs. */
function createFragment({ values, flags }: Arguments): string {
  const fields = RUN_OPTIONS.filter((name) => values.has(name) || flags.has(name))
    .map((name) => [name, values.get(name) ?? "true"]);
  return fields.length === 0 ? "" : `#${new URLSearchParams(fields)}`;
}
