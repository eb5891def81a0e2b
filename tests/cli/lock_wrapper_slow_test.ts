/**
 * `client lock` with real processes: the guard, signal forwarding and the inspector.
 *
 * The file starts a node, and then runs itself again in a PID namespace, so that a broken search for
 * descendants cannot kill the host's other processes.
 */
import { assert, assertEquals } from "@std/assert";
import { fileURLToPath } from "node:url";
import { readLines } from "../../src/cli/terminal/lines.ts";
import { LocalCluster } from "../../src/cli/commands/demo/local_cluster.ts";
import { findLiveProcesses, killAll } from "../../src/cli/commands/lock/process_tree.ts";
import { programCommand, shellLine } from "../support/processes/program.ts";
import { eventually, sleep, WAIT_TIMEOUT_MS } from "../support/waiting.ts";
import { permitted } from "../support/cli/capture.ts";

const { isAllowed, named } = await permitted("net", "read", "write", "run");
const SLEEP = "/bin/sleep 120";
const NO_PATH = { PATH: "/nonexistent" };
/** Starts a process without the guard's variable, and returns once that process is an orphan. */
const ORPHAN = `env -i /bin/sh -c '${SLEEP} & echo $!'`;
/** Like `ORPHAN`, in a new session. */
const DAEMON = `setsid ${ORPHAN}`;
/** The folder of the cluster's configuration. Only the run inside the namespace has it. */
const clusterFolder = Deno.args[0] === "--isolated" ? Deno.args[1] : undefined;

/** Runs a command in a new PID namespace, under a shell that reaps orphans. */
function runIsolated(...command: string[]): Promise<Deno.CommandOutput> {
  const script = 'sleep 0.05; "$@"; exit'; // start times have a resolution of 10 ms
  const unshare =
    'exec unshare $([ "$(id -u)" = 0 ] || echo --map-root-user) --pid --mount-proc --kill-child "$@"';
  return new Deno.Command("sh", { args: ["-c", unshare, "sh", "sh", "-c", script, "sh", ...command] })
    .output();
}

/** Returns the command line of `command`, which is `lock` or `elect` with options, for a new lock. */
function lockCommand(command: readonly string[], script: string): string[] {
  const lock = ["client", ...command, crypto.randomUUID(), "--timeout", "60s"];
  const { program, args } = programCommand([...lock, "--", "/bin/sh", "-c", script]);
  return [program, ...args.toSpliced(1, 0, "--allow-run")];
}

async function isRunning(pid: string | undefined): Promise<boolean> {
  assert(Number(pid) > 0, `not a pid: ${pid}`);
  return (await findLiveProcesses([{ pid: Number(pid) }])).length > 0;
}

/** Runs a shell script under a new lock. */
function startWrapper(
  cwd: string,
  script: string,
  env: Record<string, string> = {},
  command = ["lock", "--ttl", "120s"],
) {
  return startCommand(cwd, lockCommand(command, script), env);
}

/** Starts a command in a new session, and collects its output. */
function startCommand(cwd: string, [program = "", ...args]: string[], env: Record<string, string> = {}) {
  const child = new Deno.Command(program, {
    args,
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
      // A script prints the pid of each process that it may leave in another session.
      killAll(lines.map(Number).filter((pid) => pid > 1), "SIGKILL");
      await Promise.all([child.status, reading]);
    },
  };
}

function isInspectorOpen(): Promise<boolean> {
  return Deno.connect({ port: 9229 }).then((connection) => (connection.close(), true), () => false);
}

if (clusterFolder === undefined) {
  const canIsolate = isAllowed && await runIsolated("true").then(({ success }) => success, () => false);
  Deno.test(named("the lock wrapper on Linux (needs a PID namespace)"), { ignore: !canIsolate }, async () => {
    await using cleanup = new AsyncDisposableStack();
    const folder = Deno.makeTempDirSync({ prefix: "drafty-test-" });
    cleanup.defer(() => Deno.removeSync(folder, { recursive: true }));
    const cluster = new LocalCluster(folder, 1, programCommand);
    cleanup.defer(() => cluster.killAll());
    cluster.start(1);
    const test = ["test", "--allow-all", "--no-check", fileURLToPath(import.meta.url)];
    const { success, stdout, stderr } = await runIsolated(
      Deno.execPath(),
      ...test,
      "--",
      "--isolated",
      folder,
    );
    assert(success, await new Blob([stdout, stderr]).text());
  });
} else {
  const folder = clusterFolder;
  Deno.test("the lock wrapper", async (t) => {
    await t.step("forwards signals, and SIGKILL kills all descendants, without a PATH", async () => {
      const names = ["USR1", "USR2", "ALRM", "HUP", "INT", "QUIT", "TERM", "WINCH", "ABRT"] as const;
      const traps = names.map((name) => `trap 'echo ${name}' ${name}`).join("; ");
      const script = `${traps}; (trap '' TERM HUP; ${SLEEP} & echo ready; wait) & until wait; do :; done`;
      const portWasTaken = await isInspectorOpen();
      await using wrapper = startWrapper(folder, script, NO_PATH);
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

    await t.step("waits for those that have lost their environment, or their limit", async () => {
      for (const start of ["env -i /bin/sh", "prlimit --locks=unlimited: /bin/sh"]) {
        await using wrapper = startWrapper(folder, `${start} -c '(/bin/sleep 1; : > found) &'`);
        await wrapper.child.status;
        Deno.removeSync(`${folder}/found`);
      }
    });

    await t.step("leaves a daemon running, but waits for the other orphans", async () => {
      await using wrapper = startWrapper(folder, `${DAEMON}; echo ready; (sleep 0.5; : > waited) & exit 3`);
      await eventually(
        "drafty to exit",
        WAIT_TIMEOUT_MS,
        async () => !await isRunning(`${wrapper.child.pid}`),
      );
      Deno.removeSync(`${folder}/waited`);
      assertEquals([(await wrapper.child.status).code, await isRunning(wrapper.lines[0])], [3, true]);
    });

    await t.step("ends a daemon too if a signal ends the program, the wait or drafty", async () => {
      const whenWaiting = "(while kill -0 $$; do sleep 0.1; done 2>&-; sleep 0.5; kill $PPID; sleep 120) &";
      for (const ending of ["kill -9 $$", whenWaiting, "kill -9 $PPID"]) {
        await using wrapper = startWrapper(folder, `${DAEMON}; ${ending}`);
        await wrapper.allExited();
      }
    });

    await t.step("sends SIGTERM to a daemon too if the lock is lost", async () => {
      const daemon = `trap "echo terminated; exit" TERM; echo $$; echo ready; ${SLEEP} & wait`;
      const script = `(setsid /bin/sh -c '${daemon}' &); trap "" TERM; ${SLEEP}`;
      await using wrapper = startWrapper(folder, script, {}, ["lock", "--ttl", "9s"]);
      await wrapper.printed("ready");
      const run = (...words: string[]) => {
        const { program, args } = programCommand(words);
        return new Deno.Command(program, { args: [...args], cwd: folder }).output();
      };
      const leases: { id: number; ttl_ms: number }[] = await new Response(
        (await run("lease", "list", "--json")).stdout,
      ).json();
      await run("lease", "revoke", `${leases.find(({ ttl_ms }) => ttl_ms === 9_000)!.id}`, "--yes");
      await wrapper.printed("terminated");
      await wrapper.allExited();
    });

    await t.step("ends a daemon that an orphan starts as it is terminated", async () => {
      const orphan =
        `(trap "setsid sh -c '${SLEEP} & echo \\$!'; exit" TERM; ${SLEEP} & sleep 0.2; kill -9 $$; wait)`;
      await using wrapper = startWrapper(folder, `${orphan} & wait`);
      await wrapper.allExited();
      assertEquals(wrapper.lines.length, 1);
    });

    await t.step("finds the descendants of nested locks, at each level", async () => {
      const nest = (script: string, ...command: string[]) => shellLine(lockCommand(command, script));
      // Each elect must end its own daemons, including one that an inner lock has left, and no others.
      const inner = nest(`${DAEMON}; ${nest(DAEMON, "lock")}`, "elect");
      const script = `${DAEMON}; ${inner}; echo ready; until [ -e checked ]; do sleep 0.1; done`;
      await using wrapper = startWrapper(folder, script, {}, ["elect"]);
      await wrapper.printed("ready");
      assertEquals(await Promise.all(wrapper.lines.slice(0, 3).map(isRunning)), [true, false, false]);
      Deno.writeTextFileSync(`${folder}/checked`, "");
      await wrapper.allExited();
    });

    await t.step("passes on exactly the caller's descriptors, and variables of any name", async () => {
      const list = "cd /proc/$$; echo fd/*; cat <&3; grep -ao log.level=debug environ";
      const caller = ["sh", "-c", 'echo host > hosts; exec env log.level=debug "$@" 3< hosts 7< hosts', "sh"];
      await using direct = startCommand(folder, [...caller, "/bin/sh", "-c", list]);
      await using wrapper = startCommand(folder, [...caller, ...lockCommand(["lock"], list)]);
      await Promise.all([direct.allExited(), wrapper.allExited()]);
      assertEquals(wrapper.lines, direct.lines);
    });

    await t.step("spares the caller and its other children, whatever marks it can set", async () => {
      const caller =
        `exec 3>&1 4>&2; (sleep 0.5; exec ${SLEEP}) & TMPDIR=/nonexistent "$@" && kill -s USR1 $!; wait $!; echo "ended by $(kill -l $?)"`;
      const cases = [
        { limits: ["--locks=100"], orphan: ORPHAN },
        { limits: ["--locks=100", "--rss=1000000000", "--rttime=1000000"], orphan: `${SLEEP} &` },
      ];
      for (const { limits, orphan } of cases) {
        const elect = lockCommand(["elect"], `sleep 0.5; ${orphan}`);
        await using wrapper = startCommand(folder, [
          "prlimit",
          ...limits,
          "sh",
          "-c",
          caller,
          "sh",
          ...elect,
        ]);
        await wrapper.allExited();
        assertEquals(wrapper.lines.at(-1), "ended by USR1");
      }
    });

    await t.step("takes neither an older process nor a reused pid for a descendant", async () => {
      const matchingAll = await findLiveProcesses([], { variable: "PATH", limit: "unlimited" });
      assertEquals(matchingAll.filter(({ pid }) => pid === 1), []);
      assertEquals(await findLiveProcesses([{ pid: Deno.pid, startTime: "1" }]), []);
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
      assertEquals(await isRunning(wrapper.lines[0]), true);
    });
  });
}
