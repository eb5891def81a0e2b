/**
 * `drafty status --watch` shows the cluster again and again: on a terminal in one place, elsewhere one picture after
 * the other.
 *
 * @module
 */
import { pause, runtimePlatform } from "../../../client/mod.ts";
import { ClusterWatcher, type Picture } from "../../../diagnostics/overview/mod.ts";
import { type NodeOrder, pictureLines } from "./cluster_diagram.ts";
import type { ActionContext } from "../client/client_context.ts";
import { EXIT_CODES } from "../../errors.ts";
import { clusterAdviceOf } from "../../hints.ts";
import { jsonFrom, jsonLine } from "../../formats/json.ts";
import { requireMeantCluster } from "./expected_cluster.ts";
import type { Terminal } from "../../terminal/terminal.ts";

const PAUSE_MS = 1_000;
const PLAIN_COLUMNS = 80;

/** The keys that do something. In raw mode Ctrl-C is one of them. */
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
    advise: clusterAdviceOf,
  });
  const look = async () => {
    const picture = await watcher.look();
    requireMeantCluster(watcher.clusters, context.cluster);
    return picture;
  };
  try {
    if (io.terminal !== undefined && !isJson) return await showOn(io.terminal, look, io.isColourful);
    for (;;) {
      const picture = await look();
      const screen = { columns: io.columns ?? PLAIN_COLUMNS, isColourful: io.isColourful };
      const text = isJson
        ? jsonLine(jsonFrom(picture))
        : [...pictureLines(picture, "number", screen), "", ""].join("\n");
      await io.print(text);
      await pause(runtimePlatform(), PAUSE_MS);
    }
  } finally {
    watcher.close();
  }
}

/** Draws over the last picture, line by line, so that nothing flickers. */
async function showOn(
  terminal: Terminal,
  look: () => Promise<Picture>,
  isColourful: boolean,
): Promise<number> {
  const over = Promise.withResolvers<void>();
  let isOver = false;
  let order: NodeOrder = "number";
  let picture: Picture | undefined;
  const draw = () => {
    if (picture === undefined || isOver) return;
    const columns = terminal.columns || PLAIN_COLUMNS;
    const rows = (terminal.rows ?? 24) - 1;
    const lines = pictureLines(picture, order, { columns, rows: rows - 1, isColourful });
    const help = `q quits, s sorts by ${order === "number" ? "lag" : "number"}`;
    const all = [...lines, ...Array(Math.max(0, rows - 1 - lines.length)).fill(""), help];
    terminal.write(`\x1b[?2026h\x1b[H${all.map((line) => `${line}\x1b[K\r\n`).join("")}\x1b[J\x1b[?2026l`);
  };
  const listen = async () => {
    const decoder = new TextDecoder();
    for await (const typed of terminal.typed) {
      const keys = decoder.decode(typed);
      if (QUIT.some((key) => keys.includes(key))) break;
      if (!SORT.some((key) => keys.includes(key))) continue;
      order = order === "number" ? "lag" : "number";
      draw();
    }
    isOver = true;
    over.resolve();
  };
  terminal.setRaw(true);
  terminal.write(ENTER);
  const stopListening = terminal.onResize?.(draw);
  try {
    void listen();
    while (!isOver) {
      picture = await look();
      draw();
      await Promise.race([over.promise, pause(runtimePlatform(), PAUSE_MS)]);
    }
  } finally {
    stopListening?.();
    terminal.write(LEAVE);
    terminal.setRaw(false);
  }
  return EXIT_CODES.done;
}
