/** docs/tour.md, typed line by line on three real nodes. */
import { assertEquals } from "@std/assert";
import { STORE_COMMANDS } from "../../src/cli/commands/client/store_commands.ts";
import { testOnProcesses } from "../chaos/registration.ts";
import { DraftyFolder } from "./drafty_folder.ts";
import { LocalCluster } from "../../src/cli/commands/demo/local_cluster.ts";
import { tidyTest } from "../tidy/source_files.ts";

const TOUR = new URL("../../docs/tour.md", import.meta.url);

/** What is typed, and what it prints there. */
interface Typed {
  readonly command: string;
  readonly printed: string;
}

function tour(): Typed[] {
  const text = Deno.readTextFileSync(TOUR);
  const blocks = [...text.matchAll(/^```console\n([\s\S]*?)^```/gm)].map(([, block = ""]) => block);
  return blocks.flatMap((block) => block.split(/^\$ /m).slice(1)).map((typed) => {
    const [first = "", ...rest] = typed.split("\n");
    // What is typed into a command goes on to the line that ends it.
    const end = first.includes("<<'END'") ? rest.indexOf("END") + 1 : 0;
    return { command: [first, ...rest.slice(0, end)].join("\n"), printed: rest.slice(end).join("\n") };
  });
}

/** Without what is different each time. */
function comparable(text: string): string {
  return text.replaceAll(/redirecting to node \d\n/g, "").replaceAll(/\b[0-9a-f]{16}0000\b/g, "VERSION")
    .replaceAll(/\s+$/gm, "");
}

testOnProcesses("docs/tour.md prints what it says that it prints", async () => {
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
    for (const { command, printed } of tour()) {
      // The exit code of a line is the next one's to ask.
      const said = comparable(await shell.type(`(exit $code); ${command}\ncode=$?`));
      const lines = comparable(printed).split("\n");
      const shown = said.split("\n").map((line, at) => {
        const [start, ...rest] = lines[at]?.split("...") ?? [];
        return rest.length > 0 && start !== undefined && line.startsWith(start) ? lines[at] : line;
      });
      assertEquals(shown, lines, command);
    }
  } finally {
    await shell.end();
    await cluster.killAll();
  }
});

tidyTest("the tour passes every command of the store", () => {
  const typed = tour().map(({ command }) => command).join("\n");
  const missing = STORE_COMMANDS.filter(({ name }) => !typed.includes(`drafty ${name} `));
  assertEquals(missing.map(({ name }) => name), []);
});
