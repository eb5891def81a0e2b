/**
 * Enforces the project's layering and conventions.
 *
 * @module
 */
import { assertEquals } from "@std/assert";
import { FEATURE_LEVELS } from "../../packraft/mod.ts";
import {
  findRelativeImports,
  layerOf,
  ROOT,
  type SourceFile,
  sourceFiles,
  tidyTest,
  withoutComments,
} from "../support/source_files.ts";

/** The layers that each layer may import. */
const ALLOWED_IMPORTS: Readonly<Record<string, readonly string[]>> = {
  "packraft": [],
  "src/version.ts": [],
  "src/raft": ["packraft"],
  "src/state_machine": ["packraft"],
  "src/formats/deno_kv": ["packraft"],
  "src/kv": ["packraft", "src/formats/deno_kv", "src/state_machine"],
  "src/storage": ["packraft", "src/raft"],
  "src/formats/etcd_snapshot": ["packraft", "src/kv", "src/storage"],
  "src/config": ["packraft", "src/raft"],
  "src/auth": ["packraft", "src/formats/deno_kv", "src/config"],
  "src/replica": ["packraft", "src/config", "src/raft", "src/state_machine", "src/storage"],
  "src/observability": ["packraft", "src/raft", "src/state_machine", "src/kv", "src/storage", "src/replica"],
  "src/node": [
    "packraft",
    "src/raft",
    "src/state_machine",
    "src/kv",
    "src/storage",
    "src/replica",
    "src/observability",
    "src/config",
    "src/auth",
  ],
  "src/platform": [
    "packraft",
    "src/auth",
    "src/config",
    "src/raft",
    "src/storage",
    "src/replica",
    "src/observability",
    "src/node",
    "src/version.ts",
  ],
  "src/client": ["packraft", "src/formats/deno_kv", "src/runtime/deno/workarounds/node_sockets.ts"],
  "src/testing": ["packraft", "src/client"],
  "src/observability/diagnostics": ["packraft", "src/client", "src/raft/role_reasons.ts"],
  "src/api/web": [],
  "src/formats": ["packraft", "src/formats/deno_kv", "src/client", "src/observability/diagnostics"],
  "src/service": [
    "packraft",
    "src/auth",
    "src/client",
    "src/state_machine",
    "src/kv",
    "src/replica",
    "src/node",
  ],
  "src/api/http": [
    "src/formats/etcd_snapshot",
    "src/service",
    "src/formats",
    "packraft",
    "src/api/web",
    "src/formats/deno_kv",
    "src/auth",
    "src/config",
    "src/client",
    "src/observability/diagnostics",
    "src/observability",
    "src/platform",
    "src/node",
  ],
  "src/node/deno": [
    "packraft",
    "src/auth",
    "src/config",
    "src/raft",
    "src/storage",
    "src/replica",
    "src/client",
    "src/observability/diagnostics",
    "src/observability",
    "src/node",
    "src/platform",
    "src/api/http",
    "src/version.ts",
  ],
  "sim": [
    "src/auth",
    "src/service",
    "packraft",
    "src/client",
    "src/raft",
    "src/state_machine",
    "src/kv",
    "src/storage",
    "src/replica",
    "src/observability",
    "src/config",
    "src/node",
    "src/platform",
  ],
  "sim/playground": [
    "packraft",
    "src/raft",
    "src/kv",
    "src/observability",
    "src/platform",
    "sim",
    "src/api/web",
  ],
  "src/cli": [
    "src/formats/etcd_snapshot",
    "src/formats",
    "packraft",
    "sim/playground",
    "src/api/web",
    "src/formats/deno_kv",
    "src/state_machine",
    "src/kv",
    "src/storage",
    "src/replica",
    "src/observability",
    "src/config",
    "src/auth",
    "src/client",
    "src/observability/diagnostics",
    "src/node",
    "src/api/http",
    "src/node/deno",
    "src/platform",
    "sim",
    "src/version.ts",
  ],
};

/** Code patterns banned per folder. Comments are not searched. */
const BANS: readonly {
  readonly folders: readonly string[];
  readonly pattern: RegExp;
  readonly reason: string;
}[] = [
  {
    folders: [
      "src/raft",
      "src/state_machine",
      "src/kv",
      "src/replica",
      "src/observability",
      "src/auth",
      "src/node",
      "src/service",
      "sim",
      "packraft",
      "src/storage",
    ],
    pattern:
      /\b(Date\b|performance\b|Math\.random|getRandomValues|randomUUID|set(Timeout|Interval)|queueMicrotask)/,
    reason: "clocks, timers and randomness must be injected",
  },
  {
    folders: [
      "src/raft",
      "src/state_machine",
      "src/kv",
      "src/replica",
      "src/observability",
      "src/auth",
      "src/node",
      "packraft",
      "src/storage",
    ],
    pattern: /\b(await|async)\b/,
    reason: "the core is synchronous",
  },
  {
    folders: [
      "src/raft",
      "src/state_machine",
      "src/kv",
      "src/replica",
      "src/observability",
      "src/auth",
      "src/node",
      "packraft",
      "src/storage",
      "src/service",
    ],
    pattern: /\bDeno\b|"node:/,
    reason: "the core must run in any JavaScript runtime",
  },
  {
    folders: ["src/raft"],
    pattern: /\b(host|port|peerPort|clientPort|endpoints)\b/,
    reason: "addresses are opaque to Raft; see src/config/addresses",
  },
  {
    folders: ["src/cli", "src/config", "sim"],
    pattern: /Deno\.(connect|listen)\b/,
    reason: "only the platform and the client open sockets",
  },
  {
    folders: ["src"],
    // A leading backtick marks sample code shown to users.
    pattern: /(?<!`)\bconsole\./,
    reason: "write output through the logger or the CLI's io",
  },
  {
    folders: ["src", "packraft", "tests", "tools", "bench"],
    pattern: /@ts-(ignore|expect-error|nocheck)|\bas any\b/,
    reason: "do not suppress type errors",
  },
  {
    folders: ["src", "packraft", "tests", "tools", "bench"],
    pattern: /\b(TODO|FIXME|XXX)\b/,
    reason: "file an issue instead",
  },
  {
    folders: ["src", "tests", "tools", "bench"],
    pattern: /(import\.meta\.url|\bROOT)\)\.pathname\b/,
    reason: "pathname is percent-encoded; use fileURLToPath",
  },
  { folders: ["tests"], pattern: /\.only\(/, reason: "it disables the other tests" },
];

/** Exceptions to `BANS`. */
const EXCEPTIONS: readonly { readonly path: string; readonly pattern: RegExp }[] = [
  // As in Deno, whose listenQueue has no other way to report a failing handler.
  { path: "src/client/store/queue_consumer.ts", pattern: /console\.error\("Exception in queue handler"/ },
  { path: "tests/tidy/tidy_test.ts", pattern: /./ },
  // It replaces the clock and the random source, to detect state machines that use them.
  { path: "src/testing/conformance/altered_environment.ts", pattern: /Date|performance|Math\.random/ },
  // It measures a raw loopback round trip.
  { path: "src/cli/commands/bench/load/limits.ts", pattern: /Deno\.(connect|listen)/ },
];

const RAFT_TYPE_ONLY = /^import type |^export type |^export \* from "\.\//;

tidyTest("imports point downwards only", () => {
  const violations: string[] = [];
  for (const file of sourceFiles(["packraft", "src"])) {
    const folder = layerOf(file.path);
    const allowed = [folder, ...(ALLOWED_IMPORTS[folder] ?? [])];
    for (const target of findRelativeImports(file)) {
      if (!allowed.includes(layerOf(target)) && !allowed.includes(target)) {
        violations.push(`${file.path} imports ${target}`);
      }
    }
  }
  assertEquals(violations, []);
});

/** Imports that may bypass `mod.ts`, as path prefixes. */
const DIRECT_IMPORTS: readonly { readonly from: string; readonly to: readonly string[] }[] = [
  // The npm package ships this file without the rest of the platform.
  { from: "src/client/", to: ["src/runtime/deno/workarounds/node_sockets.ts"] },
  // The declarations of client/mod.ts need Deno's types, which npm users lack.
  { from: "src/testing/", to: ["src/client/public.ts"] },
  // Imported as text, to be displayed.
  { from: "sim/playground/rule_source.ts", to: ["src/raft/rules.ts", "sim/mutants/"] },
  // A node without an HTTP port does not load the HTTP server.
  { from: "src/node/deno/", to: ["src/node/deno/local_clients.ts"] },
  // Mutants patch internals.
  { from: "sim/mutants/", to: ["src/"] },
  // Low-level byte helpers that packraft/mod.ts omits.
  { from: "src/", to: ["packraft/bytes/byte_order.ts", "packraft/bytes/byte_reader.ts"] },
  // These load node:crypto and node:tls when imported, which only TLS users should pay for.
  { from: "src/", to: ["src/runtime/deno/tls/credentials.ts", "src/runtime/deno/tls/tls_transport.ts"] },
  // Client commands use diagnostics and should not load Raft for it.
  { from: "src/observability/diagnostics/", to: ["src/raft/role_reasons.ts"] },
  // Even `drafty help` loads these two files, and it needs no codecs.
  { from: "src/storage/file_system.ts", to: ["packraft/drafty_error.ts"] },
  { from: "src/runtime/deno/deno_version.ts", to: ["packraft/drafty_error.ts"] },
  // The CLI loads commands lazily. Going through mod.ts for these would load most of the server at startup.
  {
    from: "src/formats/",
    to: ["packraft/drafty_error.ts", "src/observability/diagnostics/explain/json.ts", "src/formats/deno_kv/excerpts.ts"],
  },
  {
    from: "src/cli/",
    to: [
      "packraft/drafty_error.ts",
      "packraft/limits.ts",
      "src/config/secrets.ts",
      "src/formats/input.ts",
      "src/observability/diagnostics/explain/advice.ts",
      "src/observability/diagnostics/explain/json.ts",
      "src/observability/diagnostics/explain/phrases.ts",
      "src/observability/log/courtesy.ts",
      "src/runtime/deno/deno_version.ts",
      "src/replica/foreign_nodes.ts",
      "src/node/deno/recover.ts",
      "src/storage/file_system.ts",
    ],
  },
];

tidyTest("top-level folders import each other only through mod.ts", () => {
  const violations = sourceFiles(["src"]).flatMap((file) => {
    const exempt = DIRECT_IMPORTS.filter(({ from }) => file.path.startsWith(from)).flatMap(({ to }) => to);
    return findRelativeImports(file)
      .filter((target) => layerOf(target) !== layerOf(file.path) && target !== "src/version.ts")
      .filter((target) => !target.endsWith("/mod.ts") && !exempt.some((prefix) => target.startsWith(prefix)))
      .map((target) => `${file.path} imports ${target}`);
  });
  assertEquals(violations, []);
});

tidyTest("the HTTP APIs are imported only by the server that assembles them", () => {
  const apiOf = (path: string) => /^src\/http\/(api|etcd|kv_connect)\//.exec(path)?.[1];
  const violations = sourceFiles(["src/api/http"]).filter(({ path }) => path !== "src/node/deno/http_server.ts").flatMap((
    file,
  ) =>
    findRelativeImports(file).filter((target) => apiOf(target) && apiOf(target) !== apiOf(file.path))
      .map((target) => `${file.path} imports ${target}`)
  );
  assertEquals(violations, []);
});

tidyTest("every folder of src is listed in ALLOWED_IMPORTS", () => {
  const folders = [...Deno.readDirSync(new URL("src", ROOT))].filter((entry) => entry.isDirectory)
    .map((entry) => `src/${entry.name}`);
  assertEquals(folders.filter((folder) => ALLOWED_IMPORTS[folder] === undefined), []);
});

tidyTest("src/raft imports only types from packraft", () => {
  const violations = sourceFiles(["src/raft"]).flatMap((file) =>
    findImportStatements(file.text)
      .filter((statement) => statement.includes("packraft") && !RAFT_TYPE_ONLY.test(statement))
      .map((statement) => `${file.path}: ${statement.replace(/\s+/g, " ")}`)
  );
  assertEquals(violations, []);
});

tidyTest(
  "node: modules are imported lazily, so the bundle does not load them for every command",
  () => {
    const violations = sourceFiles(["packraft", "src"]).flatMap(({ path, text }) =>
      findImportStatements(text)
        .filter((statement) => statement.includes('from "node:') && !statement.startsWith("import type "))
        .map((statement) => `${path}: ${statement}`)
    );
    assertEquals(violations, []);
  },
);

tidyTest("no code matches a banned pattern", () => {
  const violations: string[] = [];
  for (const { folders, pattern, reason } of BANS) {
    for (const file of sourceFiles(folders)) {
      const allowed = EXCEPTIONS.find(({ path }) => path === file.path)?.pattern;
      for (const [i, line] of withoutComments(file.text).split("\n").entries()) {
        if (pattern.test(line) && !allowed?.test(line)) {
          violations.push(`${file.path}:${i + 1}: ${line.trim()} (${reason})`);
        }
      }
    }
  }
  assertEquals(violations, []);
});

/** Nodes and clients can be embedded in other programs, where CLI hints would be wrong. */
const COMMANDS =
  /\bdrafty (client|console|log|check|recover|adopt|explain|db|help|-)|\bclient (move|register|data|get)\b/;
const OPTIONS = /--(?!allow-)[a-z]{3}/;
const CLI_LAYERS = ["src/cli", "sim"];
/**
 * The default configuration file is written for CLI users, test clusters pass options to Deno, and the etcd
 * gateway names the commands that replace unsupported methods.
 */
const CLI_FACING_FILES = [
  "src/config/default_cluster.ts",
  "src/testing/node_process.ts",
  "src/api/etcd/cluster.ts",
];

tidyTest("layers below the CLI do not mention its commands or options", () => {
  const below = Object.keys(ALLOWED_IMPORTS).filter((layer) => !CLI_LAYERS.includes(layer));
  const violations = sourceFiles(below.filter((layer) => !layer.endsWith(".ts"))).flatMap((file) =>
    CLI_FACING_FILES.includes(file.path)
      ? []
      : withoutComments(file.text).split("\n").flatMap((line, i) =>
        COMMANDS.test(line) || findStrings(line).some((text) => OPTIONS.test(text))
          ? [`${file.path}:${i + 1}: ${line.trim()}`]
          : []
      )
  );
  assertEquals(violations, []);
});

tidyTest(
  "errors that cross layers extend DraftyError",
  () => {
    const violations = sourceFiles(["packraft", "src"]).filter(({ path }) => layerOf(path) !== "sim")
      .flatMap((
        { path, text },
      ) =>
        [...text.matchAll(/^export (?:abstract )?class (\w+) extends Error\b/gm)].map(([, name]) =>
          `${path}: ${name}`
        )
      );
    assertEquals(violations.sort(), [
      "packraft/drafty_error.ts: DraftyError", // the base class
      "src/cli/terminal/io.ts: ClosedPipe", // exits a command silently
      "src/client/transport/node_socket.ts: HandshakeError", // the rest are caught in their own layer
      "src/api/etcd/errors.ts: GrpcError",
      "src/observability/console/commands.ts: ConsoleError",
      "src/raft/integrity/assertions.ts: InvariantError", // the node wraps it in an InternalError
      "src/storage/snapshot/snapshot_reader.ts: SnapshotDamage",
    ]);
  },
);

tidyTest("Deno internals are used only in the workarounds folder", () => {
  const internals = /\b_handle\b|_nativeTcpHandle|Deno(\.|, ")internal|tcp_wrap|ownerSymbol/;
  const paths = sourceFiles(["packraft", "src"]).filter(({ text }) => internals.test(text)).map(({ path }) =>
    path
  );
  assertEquals(paths.filter((path) => !path.startsWith("src/runtime/deno/workarounds/")), []);
});

tidyTest("file names are snake_case", () => {
  const violations = sourceFiles(["packraft", "src", "tests", "tools", "bench"]).map((file) => file.path)
    .filter((path) => !/^[a-z0-9_/]+\.(d\.)?ts$/.test(path));
  assertEquals(violations, []);
});

tidyTest("every product module starts with a doc comment", () => {
  const violations = sourceFiles(["packraft", "src"]).filter((file) => !isGenerated(file))
    .filter(({ text }) => !text.startsWith("/**")).map(({ path }) => path);
  assertEquals(violations, []);
});

tidyTest("no folder in src or packraft has more than 25 source files", () => {
  const folders = Map.groupBy(sourceFiles(["packraft", "src"]), ({ path }) => path.replace(/\/[^/]*$/, ""));
  assertEquals([...folders].filter(([, files]) => files.length > 25).map(([folder]) => folder), []);
});

tidyTest(
  "every product module is reachable from an entry point",
  () => {
    const files = new Map(sourceFiles(["packraft", "src"]).map((file) => [file.path, file]));
    const reached = new Set<string>();
    const visit = (file: SourceFile) => {
      for (const target of findRelativeImports(file)) {
        const next = files.get(target);
        if (next === undefined || reached.has(target)) continue;
        reached.add(target);
        visit(next);
      }
    };
    for (const path of ["drafty.ts", "mod.ts", "testing.ts", "sim/playground/worker.ts"]) {
      reached.add(path);
      visit({ path, text: Deno.readTextFileSync(new URL(path, ROOT)) });
    }
    const entryPoints = [
      "packraft/public.ts",
      "src/raft/mod.ts",
      "src/formats/deno_kv/mod.ts",
      "src/state_machine/mod.ts",
      "src/kv/mod.ts",
      "src/node/deno/test_node.ts",
      "src/api/dashboard/api_types.ts", // imported in JSDoc
      "src/replica/mod.ts",
    ];
    assertEquals([...files.keys()].filter((path) => !reached.has(path) && !entryPoints.includes(path)), []);
  },
);

tidyTest("the version is the same everywhere", () => {
  const read = (path: string) => Deno.readTextFileSync(new URL(path, ROOT));
  const { version } = JSON.parse(read("deno.json")) as { version: string };
  assertEquals(/VERSION = "(.*)"/.exec(read("src/version.ts"))?.[1], version);
  assertEquals(JSON.parse(read("examples/javascript/package.json")).dependencies["@drafty/drafty"], version);
  const headings = [...read("CHANGELOG.md").matchAll(/^## (\S+) — (?:unreleased|\d{4}-\d\d-\d\d)$/gm)];
  const versions = headings.map(([, name = ""]) => name);
  assertEquals(versions[0], version);
  // Feature levels are named after releases, so an outdated node can report which it needs. The first release
  // has no level.
  assertEquals(
    FEATURE_LEVELS,
    versions.toReversed().slice(1).filter((name) => FEATURE_LEVELS.includes(name)),
  );
});

tidyTest("dependencies are pinned to exact versions", () => {
  const { imports } = JSON.parse(Deno.readTextFileSync(new URL("deno.json", ROOT))) as {
    imports: Record<string, string>;
  };
  assertEquals(
    Object.values(imports).filter((target) => !/^npm:(@[^/]+\/)?[^@/]+@\d+\.\d+\.\d+(\/|$)/.test(target)),
    [],
  );
});

tidyTest("tests import fast-check through tests/support/fast_check.ts", () => {
  const direct = sourceFiles(["tests"]).filter(({ text }) => /from "fast-check";$/m.test(text));
  assertEquals(direct.map(({ path }) => path), []);
});

function isGenerated({ path }: SourceFile): boolean {
  return path.endsWith("_pb.ts");
}

function findImportStatements(text: string): string[] {
  return [...withoutComments(text).matchAll(/^(?:import|export)\b[^;]*?from "[^"]*"/gm)].map((match) =>
    match[0]
  );
}

/** Returns the string literals in a line, including an unterminated template. */
function findStrings(line: string): string[] {
  return [...line.matchAll(/"[^"]*"|'[^']*'|`[^`]*`?/g)].map(([text]) => text);
}
