/** Bugs that make KV Connect reads or watches stale. */
import type { SourceMutant } from "./main.ts";

const test = "tests/api/http/freshness_test.ts";

export default [
  {
    name: "reads skip the read index",
    file: "src/service/replica_reader.ts",
    find: "this.backend.readIndex((failure)",
    replace: "((onDone: (failure?: string) => void) => (onDone(), () => false))((failure)",
    test,
  },
  {
    name: "lists skip the read index",
    file: "src/api/kv_connect/reads.ts",
    find: "stale: false",
    replace: "stale: ranges[0].limit > 1",
    test,
  },
  {
    name: "a read joins the barrier in flight",
    file: "src/service/replica_reader.ts",
    find: "if (newest?.acceptsReads())",
    replace: "if (newest !== undefined)",
    test,
  },
  {
    name: "a stale read ignores a write that was acknowledged early",
    file: "src/service/replica_reader.ts",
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
    name: "a new watcher skips the read index",
    file: "src/api/kv_connect/watches.ts",
    find: "await store.version();",
    replace: "",
    test,
  },
  {
    name: "a change does not invalidate the cached frame",
    file: "src/api/kv_connect/watches.ts",
    find: "`${versions} ${this.#name}`",
    replace: "this.#name",
    test,
  },
  {
    name: "a watch ignores its first events",
    file: "src/service/store_watch.ts",
    find: "() => this.markReady()",
    replace: "() => this.seen ? this.markReady() : this.seen = true",
    test,
  },
  {
    name: "a watch stays open after losing its subscription",
    file: "src/service/store_watch.ts",
    find: "throw toError(progressVersion)",
    replace: "return",
    test,
  },
  {
    name: "frames are compared by their highest version",
    file: "src/api/kv_connect/watches.ts",
    find: "entries.map((entry) => entry?.version ?? 0).join()",
    replace: "`${Math.max(...entries.map((entry) => entry?.version ?? 0))}`",
    test,
  },

  {
    name: "frames are shared across versions",
    file: "src/api/kv_connect/watches.ts",
    find: "`${versions} ${this.#name}`",
    replace: "this.#name",
    test,
  },
  {
    name: "watches are shared across key orders",
    file: "src/api/kv_connect/watches.ts",
    find: "key.toHex())]",
    replace: "key.toHex()).sort()]",
    test: "tests/api/kv_connect/watches_test.ts",
  },
] satisfies SourceMutant[];
