/**
 * The files of the page, as texts in the program: so they are there in a compiled executable, and without a network.
 *
 * @module
 */
import HTML from "./assets/index.html" with { type: "text" };
import ICON from "./assets/icon.svg" with { type: "text" };
import STYLE from "./assets/page.css" with { type: "text" };
import DOM from "./assets/dom.js" with { type: "text" };
import MAIN from "./assets/main.js" with { type: "text" };
import RING from "./assets/ring.js" with { type: "text" };
import LOGS from "./assets/logs.js" with { type: "text" };
import ACTIONS from "./assets/actions.js" with { type: "text" };
import API from "./assets/api.js" with { type: "text" };
import STORE from "./assets/store.js" with { type: "text" };
import PACE from "./assets/charts.js" with { type: "text" };
import WORDS from "./assets/format.js" with { type: "text" };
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

export const PAGE: Asset = { type: "text/html; charset=utf-8", text: HTML };

/** By their names below `/page/`. */
export const ASSETS: ReadonlyMap<string, Asset> = new Map(
  Object.entries({
    "icon.svg": ICON,
    "page.css": STYLE,
    "dom.js": DOM,
    "main.js": MAIN,
    "ring.js": RING,
    "logs.js": LOGS,
    "node.js": NODE,
    "actions.js": ACTIONS,
    "api.js": API,
    "store.js": STORE,
    "charts.js": PACE,
    "format.js": WORDS,
  }).map(([name, text]) => [name, { type: TYPES[name.replace(/.*\./, "")] ?? "text/plain", text }]),
);
