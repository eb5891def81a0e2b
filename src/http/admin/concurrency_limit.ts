/**
 * Limits the visits to routes that ask nodes. Each such visit has a client of its own, and one connection of HTTP/2 can
 * bring hundreds. Without a limit they would fill the memory, and take all the connections that real clients need.
 *
 * @module
 */
import { type Route, sentence } from "../route.ts";

/** The same routes. Together they serve `maxVisits` at once, and answer 503 to more. */
export function fewAtOnce(maxVisits: number, routes: readonly Route[]): readonly Route[] {
  let visits = 0;
  return routes.map((route) => ({
    ...route,
    async answer(visit, exchange) {
      if (visits >= maxVisits) {
        return sentence(
          503,
          `this node is busy with ${maxVisits} such requests, which is its limit; try again`,
        );
      }
      visits++;
      try {
        return await route.answer(visit, exchange);
      } finally {
        visits--;
      }
    },
  }));
}
