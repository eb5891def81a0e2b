/**
 * The npm package supports Node 20.3, but shares its sources with the server, where Deno offers newer
 * built-ins such as `Map.groupBy`. So `deno task check` also checks those sources against `oldest_node.json`:
 * ES2023, the types of Node 20.3, and this file. Before you add to this file, try the built-in on Node 20.3.
 */
// deno-lint-ignore-file no-explicit-any no-var

// Node 20.3 has these, but its types omit them.
declare var console: { error(...values: unknown[]): void };
declare var crypto: import("node:crypto").webcrypto.Crypto;
declare var ReadableStream: typeof import("node:stream/web").ReadableStream;
type ReadableStream<Item> = import("node:stream/web").ReadableStream<Item>;
declare class DOMException extends Error {
  constructor(message: string, name: string);
}
// Old declarations of `Buffer` predate the type parameter of `Uint8Array`.
interface Buffer {
  slice(start?: number, end?: number): Buffer & Uint8Array<ArrayBuffer>;
}
interface ImportMeta {
  readonly url: string;
}
interface ArrayBuffer {
  readonly resizable: boolean;
  readonly maxByteLength: number;
  resize(byteLength: number): void;
}
interface ArrayBufferConstructor {
  new (byteLength: number, options?: { maxByteLength?: number }): ArrayBuffer;
}

// Node 20.3 lacks these symbols. A class may still name a method after one, which is then never called.
interface SymbolConstructor {
  readonly dispose: unique symbol;
  readonly asyncDispose: unique symbol;
}
interface Disposable {
  [Symbol.dispose](): void;
}
interface AsyncDisposable {
  [Symbol.asyncDispose](): PromiseLike<void>;
}

// Node 20.3 lacks this too, so it is optional: the code must check for it.
declare namespace NodeJS {
  interface Process {
    getBuiltinModule?(name: "node:os"): typeof import("node:os");
  }
}

// The code that only Deno runs is checked with Deno's own types, by the main check.
declare var Deno: any;
declare namespace Deno {
  type TcpConn = any;
  type CommandStatus = any;
}
