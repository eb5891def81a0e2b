/**
 * `deno task gen [NAME...]`: rewrites the generated files that are committed.
 *
 * @module
 */
import { runSubtask, selectSubtask, type Subtasks } from "./subtasks.ts";

const BUF = "deno run --no-lock --allow-all npm:@bufbuild/buf@1.76.0";

export const GENERATORS: Subtasks = {
  protobuf: {
    summary: "The KV Connect and etcd messages, from their .proto files",
    args: ["task", "--eval", `cd src/api && ${BUF} generate && deno fmt */*_pb.ts`],
  },
  licenses: {
    summary: "src/api/web/licenses.txt, from the libraries in the bundles",
    args: ["run", "--allow-read", "--allow-write=src/api/web", "--allow-run", "tools/licenses.ts"],
  },
  reference: {
    summary: "The CLI and configuration reference in docs/reference",
    args: ["run", "--allow-write=docs/reference", "tools/reference.ts"],
  },
  vectors: {
    summary: "The bytes of the valid vectors in packraft/vectors.json, from their values",
    args: ["run", "--allow-write=packraft/vectors.json", "tools/vectors.ts"],
  },
  package: {
    summary: "package.json, for npm install git+URL",
    args: ["task", "package", "--manifest"],
  },
  fixtures: {
    summary: "This version's disk and wire formats, for compatibility tests (only if named)",
    args: ["run", "--allow-all", "tools/fixtures.ts"],
  },
};

if (import.meta.main) {
  // Recording the fixtures as a matter of routine would hide an accidental change of format.
  const names = Deno.args.length > 0
    ? Deno.args
    : Object.keys(GENERATORS).filter((name) => name !== "fixtures");
  for (const generator of names.map((name) => selectSubtask("deno task gen [NAME...]", GENERATORS, name))) {
    const code = await runSubtask(generator);
    if (code !== 0) Deno.exit(code);
  }
}
