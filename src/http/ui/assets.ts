/**
 * The dashboard's static files, embedded so that they are available offline and in a compiled executable.
 *
 * @module
 */
import UPLOT from "uplot/dist/uPlot.esm.js" with { type: "text" };
import UPLOT_STYLE from "uplot/dist/uPlot.min.css" with { type: "text" };
import { createSite } from "../../web/mod.ts";
import HTML from "./assets/index.html" with { type: "text" };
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

/** Keyed by path under `/dashboard/`. */
export const ASSETS = createSite({
  "index.html": HTML,
  "uplot.js": UPLOT,
  "uplot.css": UPLOT_STYLE,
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
});
