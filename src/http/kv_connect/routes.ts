/**
 * The URLs of databases: `/` is the default one, and `/db/NAME` any other. Clients send their requests to `kv/…` beside
 * that URL.
 *
 * @module
 */
import { DEFAULT_DATABASE } from "../../../packraft/mod.ts";

/** The purpose of a request. */
export interface Route {
  readonly space: string;
  readonly call: "metadata" | "snapshot_read" | "atomic_write" | "watch";
}

const NAME = "[A-Za-z0-9._-]{1,64}";
const ROUTE = new RegExp(`^(?:/|/db/(${NAME}))$`);
const DATA_ROUTE = new RegExp(`^(?:/db/(${NAME}))?/kv/(snapshot_read|atomic_write|watch)$`);

/** The route of a URL's path; undefined if there is none. */
export function routeOf(path: string): Route | undefined {
  const data = DATA_ROUTE.exec(path);
  if (data !== null) return { space: data[1] ?? DEFAULT_DATABASE, call: data[2] as Route["call"] };
  const database = ROUTE.exec(path);
  return database === null ? undefined : { space: database[1] ?? DEFAULT_DATABASE, call: "metadata" };
}

/**
 * The URL for the requests to a database, relative to the URL that the client asked for. So it also works behind a
 * proxy that adds a prefix.
 */
export function endpointFrom(path: string): string {
  return path === "/" ? "./kv" : `./${path.slice(path.lastIndexOf("/") + 1)}/kv`;
}
