/**
 * Limits what Deno's server holds for all connections of HTTP/2 together. Strangers do not count: they have a
 * limit of their own, and must not use up the room of clients.
 *
 * Beyond the limit requests are refused. That is better than to close their connection, whose client would send again
 * a write whose answer was lost.
 *
 * @module
 */
import type { ShareReport } from "../../observability/metrics/mod.ts";
import type { CloseKind } from "../../node/net/connection_table.ts";
import type { HttpConnection } from "./connection.ts";
import { StrangerBytes } from "./unauthenticated_bytes.ts";

/** So many requests of a connection are served at once however full the room is: else a few could lock all others out. */
const OWN_REQUESTS = 4;
/** So much of needless frames does not count. It is more than a real client has, with all its streams open. */
const OWN_SURPLUS_BYTES = 128 * 1024;
const SURPLUS_PART = 1 / 4;

type Close = (kind: CloseKind, connection: HttpConnection, why: string) => void;

export class HttpBacklogs {
  readonly #roomBytes: number;
  readonly #surplus: StrangerBytes<HttpConnection>;
  #bytes = 0;

  constructor(roomBytes: number, close: Close) {
    this.#roomBytes = roomBytes;
    const why = "too many frames that no request needs have come, and most on this one (limits.memory_bytes)";
    this.#surplus = new StrangerBytes((most) => close("capacity", most, why), roomBytes * SURPLUS_PART);
  }

  get memory(): ShareReport {
    return { share: "http_streams", bytes: this.#bytes, limitBytes: this.#roomBytes };
  }

  /** Whether the next request of a connection may be served. */
  admits({ backlog }: HttpConnection): boolean {
    return this.#bytes <= this.#roomBytes || backlog.admittedCount < OWN_REQUESTS;
  }

  /** Call it after each change of a backlog, and when its connection is closed. */
  note(connection: HttpConnection): void {
    const { backlog } = connection;
    const counts = connection.isKnown && !connection.isClosed;
    const bytes = counts ? backlog.bytes : 0;
    this.#bytes += bytes - connection.countedBytes;
    connection.countedBytes = bytes;
    const surplusBytes = counts ? backlog.streams.surplusBytes - OWN_SURPLUS_BYTES : 0;
    if (surplusBytes > 0) this.#surplus.note(connection, surplusBytes, 0);
    else this.#surplus.forget(connection);
  }
}
