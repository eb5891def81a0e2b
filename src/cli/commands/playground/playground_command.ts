/**
 * `drafty playground` serves the playground's static files, or writes them to a folder.
 *
 * @module
 */
import { errorMessage } from "../../../../packraft/mod.ts";
import { createSite, serveFile, type Site } from "../../../api/web/mod.ts";
import { formatHost, isWildcardAddress } from "../../../config/mod.ts";
import { type Arguments, flag, option } from "../../arguments.ts";
import { type Context, defineCommand } from "../../command.ts";
import { UsageError } from "../../errors.ts";
import { integer } from "../../values.ts";
import { loadPlayground } from "./playground_files.ts";

const DEFAULT_PORT = 9300;

const OPTIONS = {
  bind: option("HOST", "address to listen on (default: 127.0.0.1)"),
  port: option(
    "PORT",
    "port to listen on (default: 9300, or a free one if that is taken)",
    integer(0, 65_535),
  ),
  dir: option("DIR", "write static files for any web server, and exit"),
  seed: option("S", "open the simulator's run with this seed"),
  scenario: option("NAME", "open one of the simulator's scenarios"),
  bug: option("NAME", "open one of the simulator's known bugs"),
  size: option("N", "the run's cluster size"),
  storm: flag("the run has a fault storm"),
};

export default [defineCommand({
  name: "playground",
  summary: "explore Raft in a browser, on a simulated cluster",
  options: OPTIONS,
  exclusive: [["dir", "bind"], ["dir", "port"]],
  details:
    `Serves a page that runs the real node and client code on a simulated network. Crash nodes, cut links, switch
on bugs, and step forwards and backwards. Everything runs in the browser; no real cluster is involved.

The options that select a run are those of deno task sim in a source checkout. The page reports invalid ones.`,
  examples: [
    "drafty playground",
    "drafty playground --bind 0.0.0.0",
    "drafty playground --seed 42",
    "drafty playground --dir site",
  ],
  run: runPlayground,
})];

async function runPlayground({ args, io }: Context<typeof OPTIONS>): Promise<number> {
  const fragment = createFragment(args);
  const site = createSite(await loadPlayground());
  const folder = args.dir;
  if (folder !== undefined) {
    await requireNoOtherSite(folder, site);
    // Ignore a failure here: `io.save` below then fails and reports it.
    await Deno.mkdir(folder, { recursive: true }).catch(() => {});
    for (const [name, text] of site) io.save(`${folder}/${name}`, new TextEncoder().encode(text), 0o666);
    io.out(`Wrote ${site.size} files to ${folder}. Serve them over HTTP and open index.html${fragment}\n`);
    return 0;
  }
  const host = args.bind ?? "127.0.0.1";
  const server = listen(site, host, args.port);
  // A browser cannot open an address such as 0.0.0.0.
  const isWildcard = isWildcardAddress(host);
  const url = `http://${isWildcard ? "localhost" : formatHost(host)}:${server.addr.port}/${fragment}`;
  const hint = isWildcard
    ? "On other computers, replace localhost with this host's name or IP address.\n"
    : "";
  io.out(`Open the playground at ${url}\n${hint}Press Ctrl-C to stop.\n`);
  await server.finished;
  return 0;
}

/**
 * Throws if writing the playground to `folder` would overwrite another site's files. Any web project may have
 * an `index.html` or a `main.js`, and only those of an earlier playground may be replaced.
 */
async function requireNoOtherSite(folder: string, site: Site): Promise<void> {
  const read = (name: string) => Deno.readTextFile(`${folder}/${name}`).catch(() => undefined);
  if ((await read("index.html"))?.includes("<title>drafty playground</title>")) return;
  for (const name of site.keys()) {
    if (await read(name) === undefined) continue;
    throw new UsageError(`--dir would overwrite ${folder}/${name}; specify a new or empty directory`);
  }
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
    const reason = errorMessage(error);
    throw new UsageError(
      `cannot listen on ${hostname} port ${port ?? DEFAULT_PORT}: ${reason}; change --bind or --port`,
    );
  }
}

/**
 * Returns the URL fragment that passes the options of a simulator run to the page. The page validates them,
 * because only it knows the scenarios and bugs.
 */
function createFragment({ seed, scenario, bug, size: nodes, storm }: Arguments<typeof OPTIONS>): string {
  const fields = Object.entries({ seed, scenario, bug, nodes, storm }).flatMap(([name, value]) =>
    value ? [[name, `${value}`]] : []
  );
  return fields.length === 0 ? "" : `#${new URLSearchParams(fields)}`;
}
