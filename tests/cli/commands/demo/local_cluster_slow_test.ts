/**
 * Tests that the local cluster of `drafty demo` and `drafty bench` is cleaned up on hangup. `script`
 * (util-linux) provides the pty.
 */
import { assertStringIncludes } from "@std/assert";
import { killAll, processTree } from "../../../../src/cli/commands/lock/process_tree.ts";
import { PROGRAM_PATH, shellLine } from "../../../support/processes/program.ts";
import { eventually } from "../../../support/waiting.ts";
import { permitted } from "../../../support/cli/capture.ts";

const { isAllowed, named } = await permitted("net", "read", "write", "run");
const hasScript = isAllowed && await isInstalled("script");
const ignoreReason = hasScript || !isAllowed ? "" : " (ignored: needs script from util-linux)";
const BENCH = [
  ...[Deno.execPath(), "run", "--quiet", "--allow-all", PROGRAM_PATH],
  ...["bench", "--put", "--inflight", "1", "--seconds", "60"],
];

async function isInstalled(program: string): Promise<boolean> {
  try {
    return (await new Deno.Command(program, { args: ["--version"], stdout: "null" }).output()).success;
  } catch {
    return false;
  }
}

Deno.test({
  name: named(`a terminal hangup stops the nodes and removes their directory${ignoreReason}`),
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
        // Output starts once the cluster is ready.
        if (!isFirst || !shown.includes(folder)) continue;
        processes = [...await processTree(terminal.pid)];
        terminal.kill("SIGKILL");
      }
      assertStringIncludes(shown, folder);
      // The directory is removed only after the nodes have exited.
      await eventually(
        "the directory to be removed",
        20_000,
        () => [...Deno.readDirSync(folder)].length === 0,
      );
    } finally {
      killAll(processes, "SIGKILL");
      await terminal.stdin.close().catch(() => {});
      await terminal.status;
      Deno.removeSync(folder, { recursive: true });
    }
  },
});
