/** Runs the commands in docs/guides/cli.md against a three-node cluster. */
import { assertEquals } from "@std/assert";
import { CLIENT_COMMANDS } from "../../src/cli/client_commands.ts";
import { loadCommands } from "../../src/cli/command.ts";
import { testOnProcesses } from "../support/registration.ts";
import { DraftyFolder } from "./drafty_folder.ts";
import { LocalCluster } from "../../src/cli/commands/demo/local_cluster.ts";
import { tidyTest } from "../support/source_files.ts";

const GUIDE = new URL("../../docs/guides/cli.md", import.meta.url);

interface Example {
  readonly command: string;
  readonly expected: string;
}

function parseExamples(): Example[] {
  const text = Deno.readTextFileSync(GUIDE);
  const blocks = [...text.matchAll(/^```console\n([\s\S]*?)^```/gm)].map(([, block = ""]) => block);
  return blocks.flatMap((block) => block.split(/^\$ /m).slice(1)).map((source) => {
    const [first = "", ...rest] = source.split("\n");
    // A heredoc is part of the command, up to its terminator.
    const end = first.includes("<<'END'") ? rest.indexOf("END") + 1 : 0;
    return { command: [first, ...rest.slice(0, end)].join("\n"), expected: rest.slice(end).join("\n") };
  });
}

/** Removes output that varies between runs. */
function normalize(text: string): string {
  return text.replaceAll(/redirecting to node \d\n/g, "").replaceAll(/\b[0-9a-f]{16}0000\b/g, "VERSION")
    .replaceAll(/[\d-]+T[\d:.]+Z/g, "TIME")
    .replaceAll(/\s+$/gm, "");
}

testOnProcesses("the commands in docs/guides/cli.md produce the documented output", async () => {
  await using folder = new DraftyFolder();
  const cluster = new LocalCluster(
    folder.path,
    3,
    (args) => ({ program: `${folder.path}/bin/drafty`, args }),
  );
  for (const { address } of cluster.nodes) cluster.start(address.id);
  const shell = folder.shell();
  try {
    await shell.type("drafty client status --wait healthy --timeout 60s");
    for (const { command, expected } of parseExamples()) {
      // Preserve $? so that the next command can print it.
      const output = normalize(await shell.type(`(exit $code); ${command}\ncode=$?`));
      const lines = normalize(expected).split("\n");
      const actual = output.split("\n").map((line, index) => {
        const [start, ...rest] = lines[index]?.split("...") ?? [];
        return rest.length > 0 && start !== undefined && line.startsWith(start) ? lines[index] : line;
      });
      assertEquals(actual, lines, command);
    }
  } finally {
    await shell.end();
    await cluster.killAll();
  }
});

const MODULES = ["put", "get", "atomic", "watch", "lock", "backup", "revert", "export", "import", "history"];
const KEY_COMMANDS = (await Promise.all(MODULES.map((word) => loadCommands(CLIENT_COMMANDS, word)))).flat();

tidyTest("docs/guides/cli.md covers every key-value command", () => {
  const source = parseExamples().map(({ command }) => `${command} `).join("\n");
  const missing = KEY_COMMANDS.filter(({ name }) => name !== "putrnd" && !source.includes(`drafty ${name} `));
  assertEquals(missing.map(({ name }) => name), []);
});
