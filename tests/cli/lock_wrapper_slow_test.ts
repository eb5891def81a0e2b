/** `client lock` with real processes: the guard, signal forwarding and the inspector. */
import { assertEquals } from "@std/assert";
import { readLines } from "../../src/cli/terminal/lines.ts";
import { LocalCluster } from "../../src/cli/commands/demo/local_cluster.ts";
import { findLiveProcesses, killAll } from "../../src/cli/commands/lock/process_tree.ts";
import { programCommand } from "../support/processes/program.ts";
import { eventually, sleep, WAIT_TIMEOUT_MS } from "../support/waiting.ts";
import { permitted } from "../support/cli/capture.ts";

const { isAllowed, named } = await permitted("net", "read", "write", "run");
const SLEEP = "/bin/sleep 120";
/** Hides `ps` and `grep`. */
const NO_TOOLS = { PATH: "/nonexistent" };

/** Runs a shell script under a new lock. */
function startWrapper(
  cwd: string,
  script: string,
  env: Record<string, string> = {},
  command = ["lock", "--ttl", "120s"],
) {
  const lock = ["client", ...command, crypto.randomUUID(), "--timeout", "60s"];
  const { program, args } = programCommand([...lock, "--", "/bin/sh", "-c", script]);
  const child = new Deno.Command(program, {
    args: args.toSpliced(1, 0, "--allow-run"),
    cwd,
    env,
    stdin: "null",
    stdout: "piped",
    detached: true,
  }).spawn();
  const lines: string[] = [];
  let closed = false;
  const reading = (async () => {
    for await (const line of readLines(child.stdout)) lines.push(line);
    closed = true;
  })();
  return {
    child,
    lines,
    printed: (line: string) => eventually(`the line "${line}"`, WAIT_TIMEOUT_MS, () => lines.includes(line)),
    /** Every descendant inherits the pipe, so it closes only when all of them have exited. */
    allExited: () => eventually("all descendants to exit", WAIT_TIMEOUT_MS, () => closed),
    async [Symbol.asyncDispose]() {
      killAll([-child.pid], "SIGKILL");
      await Promise.all([child.status, reading]);
    },
  };
}

function isInspectorOpen(): Promise<boolean> {
  return Deno.connect({ port: 9229 }).then((connection) => (connection.close(), true), () => false);
}

Deno.test({
  name: named("the lock wrapper on Linux"),
  ignore: !isAllowed || Deno.build.os !== "linux",
  async fn(t) {
    await using cleanup = new AsyncDisposableStack();
    const folder = Deno.makeTempDirSync({ prefix: "drafty-test-" });
    cleanup.defer(() => Deno.removeSync(folder, { recursive: true }));
    const cluster = new LocalCluster(folder, 1, programCommand);
    cleanup.defer(() => cluster.killAll());
    cluster.start(1);

    await t.step("forwards signals, and SIGKILL kills all descendants, without ps", async () => {
      const names = ["USR1", "USR2", "ALRM", "HUP", "INT", "QUIT", "TERM", "WINCH", "ABRT"] as const;
      const traps = names.map((name) => `trap 'echo ${name}' ${name}`).join("; ");
      const script = `${traps}; (trap '' TERM HUP; ${SLEEP} & echo ready; wait) & until wait; do :; done`;
      const portWasTaken = await isInspectorOpen();
      await using wrapper = startWrapper(folder, script, NO_TOOLS);
      await wrapper.printed("ready");
      await sleep(600); // Deno arms its SIGUSR1 handler after 500 ms
      for (const name of names) {
        wrapper.child.kill(`SIG${name}`);
        await wrapper.printed(name);
      }
      await eventually(
        "the inspector to close",
        WAIT_TIMEOUT_MS,
        async () => portWasTaken || !await isInspectorOpen(),
      );
      wrapper.child.kill("SIGKILL");
      await wrapper.allExited();
    });

    await t.step(
      "kills orphans and a program that keeps forking, if it dies right after the start",
      async () => {
        const script = `(${SLEEP} &); kill -9 $PPID; for i in $(seq 100); do ${SLEEP} & done; wait`;
        await using wrapper = startWrapper(folder, script);
        assertEquals((await wrapper.child.status).signal, "SIGKILL");
        await wrapper.allExited();
      },
    );

    await t.step("has a guard that survives SIGKILL to the whole process group", async () => {
      await using wrapper = startWrapper(folder, `setsid sh -c 'echo ready; exec ${SLEEP}' & wait`);
      await wrapper.printed("ready");
      Deno.kill(-wrapper.child.pid, "SIGKILL");
      await wrapper.allExited();
    });

    await t.step("terminates background jobs when Ctrl-C kills the program", async () => {
      await using wrapper = startWrapper(folder, `(echo ready; exec ${SLEEP}) & wait`);
      await wrapper.printed("ready");
      Deno.kill(-wrapper.child.pid, "SIGINT");
      assertEquals((await wrapper.child.status).code, 130);
      await wrapper.allExited();
    });

    await t.step("waits for background processes, and for those that they leave behind", async () => {
      await using wrapper = startWrapper(folder, "(sleep 0.5; (sleep 0.5; touch done) &) & exit 3");
      assertEquals((await wrapper.child.status).code, 3);
      assertEquals(Deno.statSync(`${folder}/done`).isFile, true);
    });

    await t.step("waits for those that have lost their environment, or their descriptors", async () => {
      for (const start of ["env -i /bin/sh", "3<&- /bin/sh"]) {
        await using wrapper = startWrapper(folder, `${start} -c '/bin/sleep 1.5; : > found' & sleep 0.3`);
        await wrapper.child.status;
        Deno.removeSync(`${folder}/found`);
      }
    });

    await t.step("ends that wait on SIGINT, which background jobs ignore", async () => {
      await using wrapper = startWrapper(folder, `(sleep 2; echo ready; exec ${SLEEP}) & exit 3`);
      await wrapper.printed("ready");
      wrapper.child.kill("SIGINT");
      await wrapper.allExited();
    });

    await t.step("as elect, terminates them, and kills those that ignore it", async () => {
      const polite = `(trap 'echo TERM; exit' TERM; touch armed; ${SLEEP} & wait) &`;
      const script = `${polite} until [ -e armed ]; do :; done; trap '' TERM; ${SLEEP} & exit 3`;
      await using wrapper = startWrapper(folder, script, {}, ["elect", "--ttl", "4s"]);
      await wrapper.allExited();
      assertEquals([(await wrapper.child.status).code, wrapper.lines], [3, ["TERM"]]);
    });

    await t.step("leaves them running with --leave-running", async () => {
      const command = ["lock", "--leave-running"];
      await using wrapper = startWrapper(folder, `${SLEEP} & echo $!; echo ready; exit 3`, {}, command);
      await wrapper.printed("ready");
      assertEquals((await wrapper.child.status).code, 3);
      const pid = Number(wrapper.lines[0]);
      assertEquals(await findLiveProcesses([pid]), [pid]);
    });
  },
});
