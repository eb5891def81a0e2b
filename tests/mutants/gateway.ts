/** Bugs that make KV Connect reads or watches stale. */
import type { SourceMutant } from "../../tools/source_mutants.ts";

const test = "tests/http/freshness_test.ts";

export default [
  {
    name: "reads skip the read index",
    file: "src/http/gateway/cluster_store.ts",
    find: "read(read, { timeoutMs })",
    replace: "read(read, { timeoutMs, stale: true })",
    test,
  },
  {
    name: "lists skip the read index",
    file: "src/http/gateway/cluster_store.ts",
    find: "read(read, { timeoutMs })",
    replace: "read(read, { timeoutMs, stale: queue === this.#lists })",
    test,
  },
  {
    name: "a read reuses an identical read in flight",
    file: "src/http/gateway/cluster_store.ts",
    find: "return this.#reads.run(() => this.#coalescer.read(read));",
    replace:
      "const id = JSON.stringify(read); return this[id] ??= this.#reads.run(() => this.#coalescer.read(read)).finally(() => delete this[id]);",
    test,
  },
  {
    name: "reads of different databases are merged",
    file: "src/http/gateway/cluster_store.ts",
    find: "isFull || database !== pending.read.database",
    replace: "isFull",
    test,
  },
  {
    name: "merged reads all get the first result",
    file: "src/http/gateway/cluster_store.ts",
    find: "offset += read",
    replace: "offset + read",
    test,
  },
  {
    name: "a new watcher reuses a read in flight",
    file: "src/http/kv_connect/shared_watch.ts",
    find: "this.#reading = undefined;\n    this.#watchers.add",
    replace: "this.#watchers.add",
    test,
  },
  {
    name: "a change does not invalidate the read in flight",
    file: "src/http/kv_connect/shared_watch.ts",
    find: "this.#reading = undefined;\n        this.#notifyAll",
    replace: "this.#notifyAll",
    test,
  },
  {
    name: "a watch reads before it has subscribed",
    file: "src/http/kv_connect/shared_watch.ts",
    find: "await changes.next();",
    replace: "changes.next().catch(() => {});",
    test,
  },
  {
    name: "a watch stays open after losing its subscription",
    file: "src/http/kv_connect/shared_watch.ts",
    find: "this.#controller.abort();\n    this.#notifyAll();",
    replace: "",
    test,
  },
  {
    name: "frames are compared by their highest version",
    file: "src/http/kv_connect/shared_watch.ts",
    find: 'entries.map((entry) => entry?.version ?? 0).join(" ")',
    replace: "`${Math.max(...entries.map((entry) => entry?.version ?? 0))}`",
    test,
  },
  {
    name: "one watcher's cancellation ends the shared watch",
    file: "src/http/kv_connect/shared_watch.ts",
    find: "if (this.#watchers.size === 0) ",
    replace: "",
    test,
  },
  {
    name: "a change during a read counts as delivered",
    file: "src/http/kv_connect/watches.ts",
    find: "this.#versions = versions;",
    replace: "this.#versions = versions; this.#changeCount = this.#shared.changeCount;",
    test,
  },
  {
    name: "watches are shared across databases",
    file: "src/http/kv_connect/watches.ts",
    find: "[database, ...keys",
    replace: "[...keys",
    test,
  },
  {
    name: "watches are shared across key orders",
    file: "src/http/kv_connect/watches.ts",
    find: "key.toHex())]",
    replace: "key.toHex()).sort()]",
    test,
  },
] satisfies SourceMutant[];
