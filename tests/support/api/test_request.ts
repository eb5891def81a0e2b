/**
 * Calls handlers without a transport.
 *
 * @module
 */
import { type Output, Outputs } from "../../../src/api/http/limits/output.ts";
import type { ResponsePool } from "../../../src/runtime/mod.ts";
import { createCapacity } from "../listeners.ts";
import { ManualClock } from "../manual_clock.ts";
import { ByteParts } from "../../../src/net/http/message.ts";
import {
  type ConnectionHandle,
  HttpError,
  type HttpRequest,
  type HttpResponse,
} from "../../../src/net/http/mod.ts";

export function createConnection(peerHost = "127.0.0.1"): ConnectionHandle {
  return { peerHost, scheduler: { run: (_priority, work) => work() } };
}

export function createResponsePool(responseBytes: number): ResponsePool {
  return createCapacity(new ManualClock(), { pools: { responseBytes } }).responses;
}

/** An output whose pool is empty, unless the test fills it. */
export function createOutput(pool = createResponsePool(2 ** 26)): Output {
  return new Outputs(new ManualClock(), pool).open(new TestRequest());
}

export class TestRequest implements HttpRequest {
  readonly method: string;
  readonly authority: string;
  readonly path: string;
  readonly query: string;
  readonly headers: ReadonlyMap<string, string>;
  readonly contentLength: number | undefined;
  isClosed = false;
  onProgress: (() => void) | undefined;
  abortReason: string | undefined;
  readonly #body: ReadableStreamDefaultReader<Uint8Array> | undefined;
  readonly #listeners: (() => void)[] = [];

  constructor(url = "http://localhost/", init: RequestInit = {}, readonly connection = createConnection()) {
    const { method, headers, body } = new Request(url, init);
    const { host, pathname, search } = new URL(url);
    this.method = method;
    this.authority = headers.get("host") ?? host;
    this.path = pathname;
    this.query = search.slice(1);
    this.headers = new Map(headers);
    this.contentLength = headers.has("content-length") ? Number(headers.get("content-length")) : undefined;
    this.#body = body?.getReader();
  }

  async read(): Promise<Uint8Array | undefined> {
    return (await this.#body?.read().catch(() => Promise.reject(new HttpError("badRequest", "aborted"))))
      ?.value;
  }

  keepOpen(): void {}

  measureBody(): Promise<number | undefined> {
    return Promise.resolve(this.contentLength);
  }

  onHangUp(listener: () => void): void {
    this.onClose(listener);
  }

  onClose(listener: () => void): void {
    if (this.isClosed) listener();
    else this.#listeners.push(listener);
  }

  abort(reason: string): void {
    this.abortReason = reason;
    this.close();
  }

  close(): void {
    this.isClosed = true;
    for (const listener of this.#listeners.splice(0)) listener();
  }

  /** A streaming response keeps the request open until it is read to the end or cancelled. */
  toResponse({ status, headers = {}, body = "" }: HttpResponse): Response {
    if (body instanceof ByteParts) body = Uint8Array.from(body.parts.flatMap((part) => [...part]));
    if (typeof body === "string" || body instanceof Uint8Array) {
      this.close();
      return new Response(body.slice(), { status, headers });
    }
    const chunks = body[Symbol.asyncIterator]();
    const stream = new ReadableStream(
      {
        pull: async (controller) => {
          const { done, value } = await chunks.next();
          if (!done) return controller.enqueue(value.slice());
          this.close();
          controller.close();
        },
        cancel: () => this.close(),
      },
      { highWaterMark: 0 },
    );
    return new Response(stream, { status, headers });
  }
}
