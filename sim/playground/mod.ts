/**
 * The playground's static files. `worker.ts` runs the simulator and records it, and `page/` plays the recording.
 *
 * @module
 */
import { createSite, type Site } from "../../src/api/web/mod.ts";
import INDEX from "./page/index.html" with { type: "text" };
import STYLE from "./page/style.css" with { type: "text" };
import CONTROLS from "./page/controls.js" with { type: "text" };
import DIAGRAM from "./page/diagram.js" with { type: "text" };
import GUIDE from "./page/guide.js" with { type: "text" };
import MAIN from "./page/main.js" with { type: "text" };
import PANELS from "./page/panels.js" with { type: "text" };
import PLAYER from "./page/player.js" with { type: "text" };
import WIDGETS from "./page/widgets.js" with { type: "text" };

/** @param worker the bundle of `worker.ts` */
export function createPlaygroundSite(worker: string): Site {
  return createSite({
    "index.html": INDEX,
    "style.css": STYLE,
    "controls.js": CONTROLS,
    "diagram.js": DIAGRAM,
    "guide.js": GUIDE,
    "main.js": MAIN,
    "panels.js": PANELS,
    "player.js": PLAYER,
    "widgets.js": WIDGETS,
    "worker.js": worker,
  });
}
