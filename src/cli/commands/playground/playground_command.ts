/**
 * `drafty playground` serves the playground's static files, or writes them to a folder.
 *
 * @module
 */
import { createPlaygroundSite } from "../../../../sim/playground/mod.ts";
import { serveFile, type Site } from "../../../api/web/mod.ts";
import type { Arguments } from "../../arguments.ts";
import { UsageError } from "../../errors.ts";
import type { CliIo } from "../../terminal/io.ts";
import { parseIntegerOption } from "../../values.ts";
import { loadWorker } from "./worker_bundle.ts";

const DEFAULT_PORT = 9300;
const SIM_OPTIONS = ["seed", "scenario", "bug", "nodes", "storm", "library"];

export async function runPlayground(args: Arguments, io: CliIo): Promise<number> {
  const [extra] = args.positionals;
  if (extra !== undefined) {
    throw new UsageError(`unexpected argument "${extra}"; playground takes only options`);
  }
  const port = parseIntegerOption(args, "port", 0, 65_535);
  const fragment = await createFragment(args);
  const site = createPlaygroundSite(await loadWorker());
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

/** The URL fragment for the run that `drafty sim` performs with the same options. */
async function createFragment(args: Arguments): Promise<string> {
  if (!SIM_OPTIONS.some((name) => args.values.has(name) || args.flags.has(name))) return "";
  const { parseSimOptions } = await import("../../../../sim/cli/sim_options.ts");
  const options = await parseSimOptions(args, () => 1);
  const fields = Object.entries({
    seed: options.firstSeed,
    scenario: (options.reportedScenario ?? options.scenario)?.name,
    bug: options.mutant?.name,
    nodes: options.nodes,
    storm: options.hasStorm || undefined,
    library: options.hasLibrary || undefined,
  });
  return `#${fields.filter(([, value]) => value !== undefined).map((field) => field.join("=")).join("&")}`;
}
