/**
 * `/healthz` says that the process of the node runs and answers. Use it to decide when to restart a node: a restart
 * does not bring back a majority.
 *
 * `/readyz` says whether the node can serve reads and writes now, and if not, why. Use it to decide which nodes get
 * clients.
 *
 * @module
 */
import { type NodeReport, unreadinessOf } from "../../diagnostics/mod.ts";
import { type Route, sentence } from "../route.ts";

/** So long all who ask get the same report. Anybody may ask, and a thousand reports at once cost a leader its place. */
const SHARED_MS = 50;

/**
 * @param ownReport asks the node itself; undefined if it does not answer in time
 * @param ping resolves when the loop of the node has turned. A port with its own thread would else call a hung node healthy
 */
export function healthRoutes(
  ownReport: () => Promise<NodeReport | undefined>,
  now: () => number,
  ping: () => Promise<void>,
): readonly Route[] {
  let last: { readonly report: Promise<NodeReport | undefined>; readonly endsMs: number } | undefined;
  const sharedReport = () => {
    const nowMs = now();
    if (last === undefined || last.endsMs <= nowMs) last = { report: ownReport(), endsMs: nowMs + SHARED_MS };
    return last.report;
  };
  return [
    {
      path: "/healthz",
      method: "GET",
      audience: "anybody",
      answer: () => ping().then(() => sentence(200, "ok")),
    },
    {
      path: "/readyz",
      method: "GET",
      audience: "anybody",
      async answer() {
        const report = await sharedReport();
        const obstacle = report === undefined
          ? "the node is too busy to say how it is, or ends"
          : unreadinessOf(report);
        return obstacle === undefined ? sentence(200, "ok") : sentence(503, obstacle);
      },
    },
  ];
}
