/**
 * docs/classroom.md, done as a class would do it: what is to be typed in the three terminals, in its order. What stands
 * behind a `#` has to be in the answer.
 */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import DOCUMENT from "../../docs/classroom.md" with { type: "text" };
import { freePorts } from "../../src/platform/deno/net/free_ports.ts";
import { testOnProcesses } from "../chaos/registration.ts";
import { DraftyFolder } from "./drafty_folder.ts";

const ROOT = new URL("../../", import.meta.url);

/** What is typed where: "terminal 1" to 3, "console 1" and 2. */
interface Typed {
  readonly where: string;
  readonly line: string;
  readonly answer: string;
}

function typedIn(document: string): Typed[] {
  return [...document.matchAll(/```(sh|text)\n([\s\S]*?)```/g)].flatMap(([, kind, block = ""]) => {
    const lines = block.trim().split("\n");
    const terminal = /^# (terminal \d)$/.exec(lines[0] ?? "")?.[1];
    if (kind === "sh" && terminal === undefined) return []; // the preparations
    return lines.slice(kind === "sh" ? 1 : 0).map((written) => {
      const [, where = terminal ?? "", text = written] = /^(console \d): (.*)$/.exec(written) ?? [];
      const [line = "", answer = ""] = text.split(/\s+# /);
      return { where, line, answer };
    });
  });
}

testOnProcesses("the lesson of docs/classroom.md works from its start to its end", async () => {
  await using folder = new DraftyFolder();
  const ports = freePorts("127.0.0.1", 6);
  let at = 0;
  const config = Deno.readTextFileSync(new URL("examples/classroom/cluster.toml", ROOT))
    .replaceAll(/_port = \d+/g, () => `_port = ${ports[at++]}`);
  Deno.writeTextFileSync(`${folder.path}/cluster.toml`, config);
  const nodes = new Map<string, Deno.ChildProcess>();
  const shell = folder.shell();
  const said: string[] = [];
  try {
    for (const { where, line, answer } of typedIn(DOCUMENT)) {
      const node = where.at(-1) ?? "";
      if (where === "terminal 3") {
        const output = await shell.type(line);
        said.push(`${line}\n${output}`);
        assertStringIncludes(output, answer, said.join("\n"));
      } else if (where.startsWith("terminal")) {
        nodes.set(node, folder.spawn(line));
      } else if (line === "quit") {
        // On its own terminal, which a test does not have, this ends the node.
        const child = nodes.get(node);
        child?.kill("SIGTERM");
        assertEquals((await child?.status)?.code, 0);
        nodes.delete(node);
      } else {
        const output = await folder.run(`drafty console --node ${node} ${line}`);
        assertEquals(output.code, 0, `${line}: ${output.text}`);
        said.push(`${line}\n${output.text}`);
      }
    }
  } finally {
    for (const child of nodes.values()) child.kill("SIGKILL");
    await shell.end();
  }
  assertEquals([...Deno.readDirSync(folder.path)].map(({ name }) => name).toSorted(), [
    "bin",
    "cluster.toml",
  ]);
});

testOnProcesses("the answers are where docs/classroom.md says that they are", () => {
  const hints = [...DOCUMENT.matchAll(/\((?:`#?(\w+)`|the head) (?:in|of)\s+`(src\/[^`]+)`\)/g)];
  assert(hints.length >= 10, `${hints.length} hints`);
  for (const [, name = "/**", path = ""] of hints) {
    assertStringIncludes(Deno.readTextFileSync(new URL(path, ROOT)), name, path);
  }
  return Promise.resolve();
});
