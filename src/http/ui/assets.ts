/**
 * The dashboard's static files, embedded so that they are available offline and in a compiled executable.
 *
 * @module
 */
import HTML from "./assets/index.html" with { type: "text" };
import ICON from "./assets/icon.svg" with { type: "text" };
import STYLE from "./assets/style.css" with { type: "text" };
import DOM from "./assets/dom.js" with { type: "text" };
import MAIN from "./assets/main.js" with { type: "text" };
import RING from "./assets/ring.js" with { type: "text" };
import LOGS from "./assets/logs.js" with { type: "text" };
import ACTIONS from "./assets/actions.js" with { type: "text" };
import API from "./assets/api.js" with { type: "text" };
import STORE from "./assets/store.js" with { type: "text" };
import CHARTS from "./assets/charts.js" with { type: "text" };
import FORMAT from "./assets/format.js" with { type: "text" };
import NODE from "./assets/node.js" with { type: "text" };

export interface Asset {
  readonly type: string;
  readonly text: string;
}

const TYPES: Readonly<Record<string, string>> = {
  css: "text/css; charset=utf-8",
  js: "text/javascript; charset=utf-8",
  svg: "image/svg+xml",
};

export const INDEX_HTML: Asset = { type: "text/html; charset=utf-8", text: HTML };

/** Keyed by path under `/dashboard/`. */
export const ASSETS: ReadonlyMap<string, Asset> = new Map(
  Object.entries({
    "icon.svg": ICON,
    "style.css": STYLE,
    "dom.js": DOM,
    "main.js": MAIN,
    "ring.js": RING,
    "logs.js": LOGS,
    "node.js": NODE,
    "actions.js": ACTIONS,
    "api.js": API,
    "store.js": STORE,
    "charts.js": CHARTS,
    "format.js": FORMAT,
  }).map(([name, text]) => [name, { type: TYPES[name.replace(/.*\./, "")] ?? "text/plain", text }]),
);
