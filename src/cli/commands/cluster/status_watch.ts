/**
 * `drafty status --watch` redraws the cluster overview on a terminal, or appends each update to other
 * outputs.
 *
 * @module
 */
import { pause, runtimePlatform } from "../../../client/mod.ts";
import { ClusterWatcher, type Overview } from "../../../observability/diagnostics/overview/mod.ts";
import { type NodeOrder, renderDiagram } from "./cluster_diagram.ts";
import type { ActionContext } from "../client/client_context.ts";
import { EXIT_CODES } from "../../errors.ts";
import { clusterAdvice } from "../../hints.ts";
import { jsonLine, toJsonValue } from "../../formats/json.ts";
import { requireExpectedCluster } from "./expected_cluster.ts";
import type { Terminal } from "../../terminal/terminal.ts";

const REFRESH_MS = 1_000;
const PLAIN_COLUMNS = 80;

/** In raw mode, Ctrl-C and Ctrl-D arrive as ordinary input. */
const QUIT = ["q", "Q", "\x03", "\x04"];
const SORT = ["s", "S"];

const ENTER = "\x1b[?1049h\x1b[?25l";
const LEAVE = "\x1b[?25h\x1b[?1049l";

export async function watchStatus(context: ActionContext): Promise<number> {
  const { io, isJson, targets, credentials } = context;
  const watcher = new ClusterWatcher({
    platform: runtimePlatform(),
    ...credentials,
    targets,
    wallNow: Date.now,
    advise: clusterAdvice,
  });
  const poll = async () => {
    const overview = await watcher.getOverview();
    requireExpectedCluster(watcher.clusters, context.cluster);
    return overview;
  };
  try {
    if (io.terminal !== undefined && !isJson) return await runFullScreen(io.terminal, poll, io.useColour);
    for (;;) {
      const overview = await poll();
      const screen = { columns: io.columns ?? PLAIN_COLUMNS, useColour: io.useColour };
      const text = isJson
        ? jsonLine(toJsonValue(overview))
        : [...renderDiagram(overview, "number", screen), "", ""].join("\n");
      await io.print(text);
      await pause(runtimePlatform(), REFRESH_MS);
    }
  } finally {
    watcher.close();
  }
}

/** Overwrites the previous frame line by line to avoid flicker. */
async function runFullScreen(
  terminal: Terminal,
  poll: () => Promise<Overview>,
  useColour: boolean,
): Promise<number> {
  const quit = Promise.withResolvers<void>();
  let isDone = false;
  let order: NodeOrder = "number";
  let overview: Overview | undefined;
  const draw = () => {
    if (overview === undefined || isDone) return;
    const columns = terminal.columns || PLAIN_COLUMNS;
    const rows = (terminal.rows ?? 24) - 1;
    const lines = renderDiagram(overview, order, { columns, rows: rows - 1, useColour });
    const help = `q: quit, s: sort by ${order === "number" ? "lag" : "node ID"}`;
    const all = [...lines, ...Array(Math.max(0, rows - 1 - lines.length)).fill(""), help];
    terminal.write(`\x1b[?2026h\x1b[H${all.map((line) => `${line}\x1b[K\r\n`).join("")}\x1b[J\x1b[?2026l`);
  };
  const listen = async () => {
    const decoder = new TextDecoder();
    for await (const input of terminal.input) {
      const keys = decoder.decode(input);
      if (QUIT.some((key) => keys.includes(key))) break;
      if (!SORT.some((key) => keys.includes(key))) continue;
      order = order === "number" ? "lag" : "number";
      draw();
    }
    isDone = true;
    quit.resolve();
  };
  terminal.setRaw(true);
  terminal.write(ENTER);
  const stopListening = terminal.onResize?.(draw);
  try {
    void listen();
    while (!isDone) {
      overview = await poll();
      draw();
      await Promise.race([quit.promise, pause(runtimePlatform(), REFRESH_MS)]);
    }
  } finally {
    stopListening?.();
    terminal.write(LEAVE);
    terminal.setRaw(false);
  }
  return EXIT_CODES.success;
}
