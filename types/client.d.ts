/**
 * The client runs on Node 26, Bun 1.2 and Deno 2.1, but shares its sources with the server, where Deno offers
 * newer built-ins such as `bytes.toHex()`. So `deno task check` also checks those sources against
 * `client.json`: ES2024, Node's types, and this file. Before you add to this file, try the built-in on all
 * three.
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
