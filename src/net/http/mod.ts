/**
 * The HTTP listener, and HTTP/1.1 and HTTP/2 framing.
 *
 * @module
 */
export { WRITE_BYTES } from "./exchange.ts";
export { REASON_PHRASES } from "./http1.ts";
export { MAX_STREAMS } from "./http2.ts";
export { badRequest, ERROR_CODES, HttpError, overloaded, toHttpError } from "./http_error.ts";
export { HttpListener, type HttpListenerOptions, type HttpService } from "./listener.ts";
export {
  ByteParts,
  type ConnectionHandle,
  type Fields,
  type HttpHandler,
  type HttpPresence,
  type HttpRequest,
  type HttpResponse,
  jsonResponse,
  textResponse,
} from "./message.ts";
