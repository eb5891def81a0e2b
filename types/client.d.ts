/**
 * The client runs on Node and Bun too, but shares its sources with the server, where Deno offers more built-ins,
 * such as `Temporal`. So `deno task check` also checks those sources against `client.json`: its `lib`, Node's
 * types, and this file. Before you add to either, try the built-in on all three runtimes.
 */
// deno-lint-ignore-file no-explicit-any no-var

// Deno drops these globals from Node's types, in favor of its own.
declare var console: import("node:console").Console;
declare var crypto: import("node:crypto").webcrypto.Crypto;
interface ImportMeta {
  readonly url: string;
}

// The code that only Deno runs is checked with Deno's own types, by the main check.
declare var Deno: any;
declare namespace Deno {
  type TcpConn = any;
  type CommandStatus = any;
}
