/**
 * The dashboard's static files, embedded so that they are available offline and in a compiled executable.
 *
 * @module
 */
import LEVENSHTEIN from "fastest-levenshtein/esm/mod.js" with { type: "text" };
import UPLOT from "uplot/dist/uPlot.esm.js" with { type: "text" };
import UPLOT_STYLE from "uplot/dist/uPlot.min.css" with { type: "text" };
import SIMILAR_NAMES from "../../text/similar_names.js" with { type: "text" };
import UNITS from "../../text/units.js" with { type: "text" };
import { createSite } from "../web/mod.ts";
import HTML from "./assets/index.html" with { type: "text" };
import STYLE from "./assets/style.css" with { type: "text" };
import API from "./assets/api.js" with { type: "text" };
import CHARTS from "./assets/charts.js" with { type: "text" };
import EDITOR from "./assets/editor.js" with { type: "text" };
import FORMAT from "./assets/format.js" with { type: "text" };
import INVENTORY from "./assets/inventory.js" with { type: "text" };
import KEY_DETAILS from "./assets/key_details.js" with { type: "text" };
import KEY_FORMAT from "./assets/key_format.js" with { type: "text" };
import KEYS from "./assets/keys.js" with { type: "text" };
import LOGS from "./assets/logs.js" with { type: "text" };
import MAIN from "./assets/main.js" with { type: "text" };
import NODES from "./assets/nodes.js" with { type: "text" };
import OUTCOMES from "./assets/outcomes.js" with { type: "text" };
import OVERVIEW from "./assets/overview.js" with { type: "text" };
import QUEUE_CONTROLS from "./assets/queue_controls.js" with { type: "text" };
import QUEUE_EDITOR from "./assets/queue_editor.js" with { type: "text" };
import QUEUES from "./assets/queues.js" with { type: "text" };
import RING from "./assets/ring.js" with { type: "text" };
import VALUES from "./assets/values.js" with { type: "text" };
import WIDGETS from "./assets/widgets.js" with { type: "text" };

/** The contents of the dashboard's files, keyed by path under `/dashboard/`. */
export const ASSETS = createSite({
  "index.html": HTML,
  "fastest-levenshtein.js": LEVENSHTEIN,
  "uplot.js": UPLOT,
  "uplot.css": UPLOT_STYLE,
  "style.css": STYLE,
  "api.js": API,
  "charts.js": CHARTS,
  "editor.js": EDITOR,
  "format.js": FORMAT,
  "inventory.js": INVENTORY,
  "key_details.js": KEY_DETAILS,
  "key_format.js": KEY_FORMAT,
  "keys.js": KEYS,
  "logs.js": LOGS,
  "main.js": MAIN,
  "nodes.js": NODES,
  "outcomes.js": OUTCOMES,
  "overview.js": OVERVIEW,
  "queue_controls.js": QUEUE_CONTROLS,
  "queue_editor.js": QUEUE_EDITOR,
  "queues.js": QUEUES,
  "ring.js": RING,
  "similar_names.js": SIMILAR_NAMES,
  "units.js": UNITS,
  "values.js": VALUES,
  "widgets.js": WIDGETS,
});
