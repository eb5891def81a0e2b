/**
 * A cluster and helpers for tests of the JSON API.
 *
 * @module
 */
import { assert } from "@std/assert";
import { HttpCluster } from "./http_node.ts";
import { type Token, writeTokens } from "./token_files.ts";

export const TOKENS: readonly Token[] = [
  { name: "admin", role: "admin", token: "admin-token" },
  { name: "reader", role: "read", token: "reader-token" },
  { name: "shop", role: "write", token: "shop-token", prefix: "shop/" },
];

export interface Call {
  readonly node?: number;
  readonly as?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: BodyInit;
  readonly json?: unknown;
  readonly signal?: AbortSignal;
}

export class ApiCluster extends HttpCluster {
  readonly tokensFile = Deno.makeTempFileSync({ prefix: "drafty-tokens-" });

  static async start(nodeCount = 1, settings = ""): Promise<ApiCluster> {
    const cluster = new ApiCluster(nodeCount, settings);
    await writeTokens(cluster.tokensFile, TOKENS);
    await Promise.all(cluster.config.nodes.map(({ id }) => cluster.startWithTokens(id, true)));
    await cluster.untilReady();
    return cluster;
  }

  async startWithTokens(node: number, newCluster = false): Promise<void> {
    await this.start(node, { config: { ...this.config, tokensFile: this.tokensFile }, newCluster });
  }

  /** @param line such as "GET /v1/kv/a" */
  send(
    line: string,
    { node = 1, as = "admin", headers, signal, json, body = JSON.stringify(json) }: Call = {},
  ): Promise<Response> {
    const [method, path = ""] = line.split(" ");
    return this.fetch(node, path, {
      method,
      body,
      signal,
      headers: { authorization: `Bearer ${as}-token`, ...headers },
    });
  }

  async json(line: string, call?: Call) {
    return await (await this.send(line, call)).json();
  }

  override async [Symbol.asyncDispose](): Promise<void> {
    await super[Symbol.asyncDispose]();
    await Deno.remove(this.tokensFile);
  }
}

export function parseEvents(text: string) {
  return [...text.matchAll(/^(?:event: (\w+)\n)?(?:id: (.*)\n)?data: (.*)\n\n/gm)]
    .map(([, type = "message", id = "", data = ""]) => ({ type, id, data: JSON.parse(data) }));
}

/** Reads `count` changes and closes the stream. */
export async function readChanges({ body }: Response, count: number) {
  assert(body !== null);
  const decoder = new TextDecoder();
  const changes = [];
  let text = "";
  for await (const chunk of body) {
    text += decoder.decode(chunk, { stream: true });
    const end = text.lastIndexOf("\n\n");
    if (end < 0) continue;
    changes.push(...parseEvents(text.slice(0, end + 2)).filter(({ type }) => type === "message"));
    text = text.slice(end + 2);
    if (changes.length >= count) break;
  }
  return changes.slice(0, count);
}
