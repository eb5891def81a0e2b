/** The nodes that `drafty demo` and `drafty bench` start, when the terminal goes. `script` (util-linux) provides it. */
import { assertStringIncludes } from "@std/assert";
import { killAll, processTree } from "../../../../src/cli/commands/lock/process_tree.ts";
import { PROGRAM_PATH, shellLine } from "../../../chaos/program.ts";
import { eventually } from "../../../chaos/waiting.ts";
import { permitted } from "../../capture.ts";

const { isAllowed, named } = await permitted("net", "read", "write", "run");
const hasScript = isAllowed && await isThere("script");
const lack = hasScript || !isAllowed ? "" : " (ignored: needs script, of util-linux)";
const BENCH = [
  ...[Deno.execPath(), "run", "--quiet", "--allow-all", PROGRAM_PATH],
  ...["bench", "--put", "--inflight", "1", "--seconds", "60"],
];

async function isThere(program: string): Promise<boolean> {
  try {
    return (await new Deno.Command(program, { args: ["--version"], stdout: "null" }).output()).success;
  } catch {
    return false;
  }
}

Deno.test({
  name: named(`a command whose terminal hangs up leaves none of its nodes, and no folder${lack}`),
  ignore: !hasScript,
  async fn() {
    const folder = Deno.makeTempDirSync({ prefix: "drafty-test-" });
    const terminal = new Deno.Command("script", {
      args: ["--quiet", "--command", `exec ${shellLine(BENCH)}`, "/dev/null"],
      env: { TMPDIR: folder },
      stdin: "piped",
      stdout: "piped",
    }).spawn();
    let processes = [terminal.pid];
    try {
      let shown = "";
      for await (const text of terminal.stdout.pipeThrough(new TextDecoderStream())) {
        const isFirst = !shown.includes(folder);
        shown += text;
        // The first lines are printed when the cluster serves.
        if (!isFirst || !shown.includes(folder)) continue;
        processes = [...await processTree(terminal.pid)];
        terminal.kill("SIGKILL");
      }
      assertStringIncludes(shown, folder);
      // The folder is removed when the nodes have ended.
      await eventually("the removal of the folder", 20_000, () => [...Deno.readDirSync(folder)].length === 0);
    } finally {
      killAll(processes, "SIGKILL");
      await terminal.stdin.close().catch(() => {});
      await terminal.status;
      Deno.removeSync(folder, { recursive: true });
    }
  },
});
