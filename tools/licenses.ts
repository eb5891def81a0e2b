/**
 * `deno task gen licenses`: writes `src/api/web/licenses.txt`, the notices of everything that a release contains.
 *
 * The packages come from the bundler's output, because the lock file also lists test libraries and unused dependencies.
 *
 * @module
 */
import { readdirSync } from "node:fs";
import { resolve } from "node:path";
import { fileURLToPath } from "node:url";

const ROOT = fileURLToPath(new URL("../", import.meta.url));
const BUNDLES = {
  "drafty.ts": "deno",
  "src/node/deno/test_node.ts": "deno",
  "sim/playground/worker.ts": "browser",
};
/** The bundler's comment before a module from Deno's npm cache. Captures the package's folder. */
const PACKAGE_COMMENT = /^\/\/ (.*\/\d+\.\d+\.\d+[^/\s]*)\/\S+\.(?:[cm]?js|css|json)\b/gm;
const APACHE = "Licensed under the Apache License, Version 2.0, which is reproduced at the end of this file.";
const RULE = "=".repeat(80);

type Notice = readonly [title: string, text: string];

const PROTO_NOTICES: Readonly<Record<string, Notice>> = {
  "api/etcd/etcd.proto": [
    "etcd's API definitions, modified (https://github.com/etcd-io/etcd)",
    `Copyright The etcd Authors\nCopyright 2014 CoreOS, Inc\nHealth check messages: Copyright The gRPC Authors\n\n${APACHE}`,
  ],
  "api/kv_connect/datapath.proto": [
    "KV Connect's message definitions (https://github.com/denoland/denokv)",
    formatMit("Copyright (c) 2023 Deno"),
  ],
};

const RUNTIME_NOTICE: Notice = [
  "The Deno runtime, in the compiled executable and the container image",
  `${formatMit("Copyright 2018-2026 the Deno authors")}

Deno includes V8 and Rust libraries under their own licenses. See Cargo.lock in
https://github.com/denoland/deno and LICENSE in https://github.com/v8/v8.`,
];

/** Where the packages that have no license file state their terms. */
const INLINE_LICENSES: Readonly<Record<string, (folder: string) => string>> = {
  "@bufbuild/protobuf": (folder) =>
    ["index.js", "wire/varint.js"]
      .map((name) =>
        extract(`${folder}/dist/esm/${name}`, /^\/\/ Copyright.*(\n\/\/.*)+/).replace(/^\/\/ ?/gm, "")
      )
      .join("\n\n"),
  "deno-std": (folder) => formatMit(extract(`${folder}/bytes/concat.js`, /Copyright.*(?=\. MIT license)/)),
  "hpack.js": (folder) => extract(`${folder}/README.md`, /This software is licensed.*IN THE SOFTWARE\./s),
};

if (import.meta.main) await Deno.writeTextFile(`${ROOT}src/api/web/licenses.txt`, await generateLicenses());

/** @throws if a bundled package or a `.proto` file has no known license text */
export async function generateLicenses(): Promise<string> {
  const protos = readdirSync(`${ROOT}src`, { recursive: true, encoding: "utf8" }).filter((path) =>
    path.endsWith(".proto")
  );
  const notices: Notice[] = [
    ["drafty", read("LICENSE")],
    ...(await findBundledPackages()).map(readNotice).sort(([a], [b]) => a < b ? -1 : 1),
    ...protos.sort().map((path) => PROTO_NOTICES[path] ?? fail(path)),
    RUNTIME_NOTICE,
    ["Apache License, Version 2.0", read("tools/apache-2.0.txt")],
  ];
  const sections = [...Map.groupBy(notices, ([, text]) => text)].map(([text, group]) =>
    [RULE, ...new Set(group.map(([title]) => title)), RULE, "", text].join("\n")
  );
  return `Licenses of drafty and the third-party software that it includes\n\n${sections.join("\n\n")}\n`;
}

async function findBundledPackages(): Promise<string[]> {
  const folders = new Set<string>();
  for (const [entry, platform] of Object.entries(BUNDLES)) {
    const args = ["bundle", "--quiet", `--platform=${platform}`, entry];
    const { success, stdout, stderr } = await new Deno.Command(Deno.execPath(), { args, cwd: ROOT }).output();
    if (!success) throw new Error(`deno bundle failed: ${new TextDecoder().decode(stderr)}`);
    for (const [, folder] of new TextDecoder().decode(stdout).matchAll(PACKAGE_COMMENT)) {
      folders.add(resolve(ROOT, folder!));
    }
  }
  return [...folders];
}

function readNotice(folder: string): Notice {
  const { name, version, license } = JSON.parse(read(`${folder}/package.json`));
  const files = readdirSync(folder).filter((file) => /^(licen[cs]e|copying)|notice/i.test(file)).sort();
  const text = files.map((file) => read(`${folder}/${file}`)).join("\n\n") || INLINE_LICENSES[name]?.(folder);
  return [`${name} ${version}: ${license}`, text ?? fail(name)];
}

function formatMit(copyright: string): string {
  return read("LICENSE").replace(/^Copyright.*/m, copyright);
}

function extract(path: string, pattern: RegExp): string {
  return pattern.exec(read(path))?.[0] ?? fail(path);
}

function read(path: string): string {
  return Deno.readTextFileSync(resolve(ROOT, path)).replace(/[ \t\r]+$/gm, "").trim();
}

function fail(subject: string): never {
  throw new Error(`found no license text for ${subject}; add it to tools/licenses.ts`);
}
