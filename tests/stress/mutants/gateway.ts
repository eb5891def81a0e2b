/** Bugs that make KV Connect reads or watches stale. */
import type { SourceMutant } from "./main.ts";

const test = "tests/api/http/freshness_test.ts";

export default [
  {
    name: "reads skip the read index",
    file: "src/service/local_replica.ts",
    find: "this.node.readIndex((failure)",
    replace: "((onDone: (failure?: string) => void) => onDone())((failure)",
    test,
  },
  {
    name: "lists skip the read index",
    file: "src/service/store_service.ts",
    find: "task({ timeoutMs",
    replace: "task({ stale: true, timeoutMs",
    test,
  },
  {
    name: "a read joins the barrier in flight",
    file: "src/service/local_replica.ts",
    find: "this.#conditions : this.#nextReads,",
    replace: "this.#conditions : this.#barrierReads.size > 0 ? this.#barrierReads : this.#nextReads,",
    test,
  },
  {
    name: "a stale read ignores a write that was acknowledged early",
    file: "src/service/local_replica.ts",
    find: "const version = Math.max(this.#acknowledgedVersions.etcd, this.#acknowledgedVersions[keyspace]);",
    replace: "const version = 0;",
    test: "tests/service/service_test.ts",
  },
  {
    name: "a range skips authorization",
    file: "src/service/etcd/response_reader.ts",
    find: 'this.#store.authorize("readHistory", read);',
    replace: "",
    test: "tests/kv/history/history_test.ts",
  },
  {
    name: "a new watcher reuses a read in flight",
    file: "src/api/kv_connect/shared_watch.ts",
    find: "this.#reading = undefined;\n    this.#watchers.add",
    replace: "this.#watchers.add",
    test,
  },
  {
    name: "a change does not invalidate the read in flight",
    file: "src/api/kv_connect/shared_watch.ts",
    find: "this.#reading = undefined;\n        this.#notifyAll",
    replace: "this.#notifyAll",
    test,
  },
  {
    name: "a watch ignores its first events",
    file: "src/api/kv_connect/shared_watch.ts",
    find: "if (count === 0) continue;",
    replace: "if (count === 0 || !this.seen && (this.seen = true)) continue;",
    test,
  },
  {
    name: "a watch stays open after losing its subscription",
    file: "src/api/kv_connect/shared_watch.ts",
    find: "this.#close();\n    this.#notifyAll();",
    replace: "",
    test,
  },
  {
    name: "frames are compared by their highest version",
    file: "src/api/kv_connect/shared_watch.ts",
    find: 'entries.map((entry) => entry?.version ?? 0).join(" ")',
    replace: "`${Math.max(...entries.map((entry) => entry?.version ?? 0))}`",
    test,
  },
  {
    name: "one watcher's cancellation ends the shared watch",
    file: "src/api/kv_connect/shared_watch.ts",
    find: "if (this.#watchers.size === 0) ",
    replace: "",
    test,
  },
  {
    name: "a change during a read counts as delivered",
    file: "src/api/kv_connect/watches.ts",
    find: "this.#versions = versions;",
    replace: "this.#versions = versions; this.#changeCount = this.#shared.changeCount;",
    test,
  },
  {
    name: "watches are shared across databases",
    file: "src/api/kv_connect/watches.ts",
    find: "[database, ...keys",
    replace: "[...keys",
    test,
  },
  {
    name: "watches are shared across key orders",
    file: "src/api/kv_connect/watches.ts",
    find: "key.toHex())]",
    replace: "key.toHex()).sort()]",
    test,
  },
] satisfies SourceMutant[];
