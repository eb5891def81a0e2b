/**
 * `client lock` with real processes: the guard, signal forwarding and the inspector.
 *
 * The file starts a node, and then runs itself again in a PID namespace, so that a broken search for
 * descendants cannot kill the host's other processes.
 */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { fileURLToPath } from "node:url";
import { readLines } from "../../src/cli/terminal/lines.ts";
import { LocalCluster } from "../../src/cli/commands/demo/local_cluster.ts";
import { findLiveProcesses, killAll } from "../../src/cli/commands/lock/process_tree.ts";
import { programCommand, shellLine } from "../support/processes/program.ts";
import { programProblem } from "../support/registration.ts";
import { eventually, sleep, WAIT_TIMEOUT_MS } from "../support/waiting.ts";
import { permitted } from "../support/cli/capture.ts";

const { isAllowed, named } = await permitted("net", "read", "write", "run");
const SLEEP = "/bin/sleep 120";
const NO_PATH = { PATH: "/nonexistent" };
/** Runs a command without the descriptors above 9, which include the lock's, as Python would. */
const CLOSING = shellLine([
  "bash",
  "-c",
  'for fd in /proc/$$/fd/???; do fd=${fd##*/}; exec {fd}>&-; done; exec "$@"',
  "bash",
]);
/** Runs a command without the guard's variable and limit, as `su -` would, but needs no root. */
const UNMARKED = "prlimit --locks=unlimited: --rss=unlimited: --rttime=unlimited: env -i";
const BACKGROUND = `/bin/sh -c '${SLEEP} & echo $!'`;
/** Starts a process that has only the guard's limit, and returns once that process is an orphan. */
const ORPHAN = `${CLOSING} env -i ${BACKGROUND}`;
/** Like `ORPHAN`, in a new session. */
const DAEMON = `setsid ${ORPHAN}`;
/** Starts an orphan in a new session that has only the lock's descriptor. */
const HOLDER = `setsid ${UNMARKED} ${BACKGROUND}`;
/** Programs that leave a process behind, and whether it holds drafty's lock. `$PWD` is a new folder. */
const LAUNCHERS: readonly (readonly [script: string, holdsLock: boolean])[] = [
  [`su nobody -s /bin/sh -c '${SLEEP} &'`, true],
  [`su - nobody -s /bin/sh -c '${SLEEP} &'`, true],
  [`runuser nobody -s /bin/sh -c '${SLEEP} &'`, true],
  [`script -q -c "trap '' HUP; ${SLEEP} &" /dev/null`, true],
  [`setsid -f ${SLEEP}`, true],
  [`env -i /bin/sh -c '${SLEEP} &'`, true],
  [`nohup /bin/sh -c '${SLEEP} &'`, true],
  [`ssh-agent -a "$PWD/socket"`, true],
  // Creating a key starts gpg-agent, which closes its descriptors.
  [`gpg --homedir "$PWD" --batch --passphrase '' --quick-generate-key test ed25519`, false],
];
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
  const disposed = new AbortController();
  const output = child.stdout.pipeThrough(new TransformStream(), { signal: disposed.signal });
  const reading = (async () => {
    for await (const line of readLines(output)) lines.push(line);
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
      disposed.abort(); // after a failure, a process that has escaped may still have the pipe
      await Promise.allSettled([child.status, reading]);
    },
  };
}

/** Like `startCommand`, but also collects standard error. */
function startReporting(cwd: string, command: readonly string[]) {
  return startCommand(cwd, ["sh", "-c", 'exec "$@" 2>&1', "sh", ...command]);
}

/** Waits until drafty exits or says that it waits. Returns what it said, if anything. */
async function findWaitMessage(
  { child, lines }: ReturnType<typeof startCommand>,
): Promise<string | undefined> {
  let hasExited = false;
  void child.status.then(() => hasExited = true);
  const find = () => lines.find((line) => line.includes("holding the lock"));
  await eventually("drafty to exit or wait", WAIT_TIMEOUT_MS, () => hasExited || find() !== undefined);
  return find();
}

/** Runs `script` in `cwd`. Returns whether it succeeded. Does not wait for its orphans. */
async function succeeds(script: string, cwd?: string): Promise<boolean> {
  const silent = { stdin: "null", stdout: "null", stderr: "null" } as const;
  return (await new Deno.Command("sh", { args: ["-c", script], cwd, ...silent }).spawn().status).success;
}

/** Runs a step, unless there is a `problem`, which it prints. */
function stepUnless(t: Deno.TestContext, problem: string | undefined, name: string, fn: () => Promise<void>) {
  if (problem !== undefined) console.warn(`ignored: ${name}: ${problem}`);
  return t.step({ name, fn, ignore: problem !== undefined });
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
    const output = await new Blob([stdout, stderr]).text();
    for (const line of output.match(/^ignored: .*/gm) ?? []) console.warn(line);
    assert(success, output);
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

    await t.step(
      "waits for those that have only their limit, their environment or the descriptor",
      async () => {
        const starts = [`${CLOSING} env -i`, `${CLOSING} prlimit --locks=unlimited:`, `setsid ${UNMARKED}`];
        for (const start of starts) {
          // The second process starts after drafty's first search.
          await using wrapper = startWrapper(
            folder,
            `${start} /bin/sh -c '(sleep 0.6; (sleep 0.6; : > found) &) &'`,
          );
          await wrapper.child.status;
          Deno.removeSync(`${folder}/found`);
        }
      },
    );

    const suProblem = await succeeds("su nobody -s /bin/sh -c true") ? undefined : "needs root and su";
    for (const [script, holdsLock] of LAUNCHERS) {
      const problem = programProblem("flock", script.split(" ")[0]!) ??
        (script.includes("nobody") ? suProblem : undefined);
      await stepUnless(t, problem, `releases no earlier than flock(1): ${script}`, async () => {
        await Promise.all(["", "> /dev/null 2>&1"].map(async (redirection) => {
          const job = `cd "$(mktemp -d -p .)" && { ${script}; } ${redirection}`;
          const file = crypto.randomUUID();
          assert(await succeeds(shellLine(["flock", file, "sh", "-c", job]), folder));
          const holdsFlock = !await succeeds(`flock --nonblock ${file} true`, folder);

          await using wrapper = startReporting(folder, lockCommand(["lock"], job));
          const message = await findWaitMessage(wrapper);
          assertEquals(
            { holdsFlock, holdsLock: message !== undefined },
            { holdsFlock: holdsLock, holdsLock },
          );
          // The lock must end with the processes that drafty has named.
          killAll(message?.match(/\d+(?= \()/g)?.map(Number) ?? [], "SIGTERM");
          await wrapper.allExited();
          assertEquals((await wrapper.child.status).code, 0, wrapper.lines.join("\n"));
        }));
      });
    }

    await t.step("ends a holder of the descriptor as elect, on a signal, and when it is killed", async () => {
      const moved = `setsid ${UNMARKED} ${
        shellLine(["bash", "-c", `exec 5>&189 189>&-; ${SLEEP} & echo $!`])
      }`;
      const cases = [
        ["elect", HOLDER],
        ["elect", moved],
        ["lock", `${HOLDER}; kill -9 $$`],
        ["lock", `${HOLDER}; kill -9 $PPID`],
      ] as const;
      for (const [command, script] of cases) {
        await using wrapper = startWrapper(folder, script, { QUOTING_STYLE: "c" }, [command]);
        await wrapper.allExited();
        assertEquals(wrapper.lines.length, 1);
      }
      for (const signal of ["SIGHUP", "SIGTERM", "SIGKILL"] as const) {
        await using wrapper = startReporting(folder, lockCommand(["lock"], HOLDER));
        assertMatch(await findWaitMessage(wrapper) ?? "", /: \d+ \(sleep\); --leave-running/);
        wrapper.child.kill(signal);
        await wrapper.allExited();
      }
    });

    await t.step("ignores SIGHUP under nohup, and so does its program", async () => {
      const script = 'trap "exit 7" USR2; kill -s HUP $$; echo ready; while sleep 0.05; do :; done';
      await using wrapper = startCommand(folder, ["nohup", ...lockCommand(["lock"], script)]);
      await wrapper.printed("ready");
      killAll([-wrapper.child.pid], "SIGHUP"); // as a terminal does
      wrapper.child.kill("SIGUSR2");
      assertEquals((await wrapper.child.status).code, 7);
    });

    await t.step("under nohup, it needs no PATH, and a missing program is a usage error", async () => {
      for (const [program, code] of [["/bin/sh", 7], ["/no/such/program", 2]] as const) {
        const command = lockCommand(["lock"], "exit 7").with(-3, program);
        await using wrapper = startCommand(folder, ["nohup", "env", "PATH=/nowhere", ...command]);
        assertEquals((await wrapper.child.status).code, code);
      }
    });

    await t.step("a command without signal handling of its own survives under nohup too", async () => {
      const { program, args } = programCommand(["client", "watch", "unused", "--timeout", "60s"]);
      await using watch = startReporting(folder, ["nohup", program, ...args.toSpliced(1, 0, "--allow-run")]);
      await eventually("the watch to start", WAIT_TIMEOUT_MS, () => watch.lines.length > 0);
      watch.child.kill("SIGHUP");
      watch.child.kill("SIGTERM");
      assertEquals((await watch.child.status).code, 143);
    });

    await stepUnless(t, programProblem("script"), "keeps the terminal if SIGHUP is ignored", async () => {
      const lock = shellLine(lockCommand(["lock"], "kill -s HUP $$ $PPID; [ -t 0 ] && [ -t 1 ]"));
      assert(await succeeds(shellLine(["script", "-qec", `trap '' HUP; exec ${lock}`, "/dev/null"]), folder));
    });

    const hiddenProblem = suProblem ?? programProblem("setpriv");
    await stepUnless(
      t,
      hiddenProblem,
      "waits for a holder that it cannot find, unless it must end it",
      async () => {
        // As in a container, where root cannot see the descriptors of other users.
        const start = (command: string) =>
          startReporting(folder, [
            ...["setpriv", "--bounding-set=-sys_ptrace"],
            ...lockCommand([command], `${UNMARKED} setpriv --reuid=65534 ${BACKGROUND}`),
          ]);
        await using lock = start("lock");
        assertMatch(await findWaitMessage(lock) ?? "", /which this user cannot see/);
        await using elect = start("elect");
        assertEquals(await findWaitMessage(elect), undefined);
        await eventually(
          "the report",
          WAIT_TIMEOUT_MS,
          () => /cannot find a process/.test(elect.lines.join()),
        );
        assert(await isRunning(`${lock.child.pid}`));
        Deno.kill(Number(lock.lines[0]), "SIGKILL");
        await lock.allExited();
      },
    );

    const GERMAN = { LC_ALL: "C.UTF-8", LANGUAGE: "de" };
    const isTranslated = await succeeds("LC_ALL=C.UTF-8 LANGUAGE=de prlimit --locks | grep unbegrenzt");
    const germanProblem = isTranslated ? undefined : "needs util-linux-locales";
    await stepUnless(t, germanProblem, "finds an orphan by its limit on a German host", async () => {
      await using wrapper = startWrapper(folder, ORPHAN, GERMAN, ["elect"]);
      await wrapper.allExited();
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

    await t.step(
      "sends SIGTERM to daemons too, with or without the descriptor, if the lock is lost",
      async () => {
        const daemon = `trap "echo terminated; exit" TERM; echo $$; echo ready; ${SLEEP} & wait`;
        const script =
          `(setsid ${CLOSING} /bin/sh -c '${daemon}' &); (setsid ${UNMARKED} /bin/sh -c '${daemon}' &); trap "" TERM; ${SLEEP}`;
        await using wrapper = startWrapper(folder, script, {}, ["lock", "--ttl", "9s"]);
        const count = (text: string) => wrapper.lines.filter((line) => line === text).length;
        await eventually("both daemons", WAIT_TIMEOUT_MS, () => count("ready") === 2);
        const run = (...words: string[]) => {
          const { program, args } = programCommand(words);
          return new Deno.Command(program, { args: [...args], cwd: folder }).output();
        };
        const leases: { id: number; ttl_ms: number }[] = await new Response(
          (await run("lease", "list", "--json")).stdout,
        ).json();
        await run("lease", "revoke", `${leases.find(({ ttl_ms }) => ttl_ms === 9_000)!.id}`, "--yes");
        await wrapper.allExited();
        assertEquals(count("terminated"), 2);
      },
    );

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

    await t.step("gives each nested lock its own descriptor", async () => {
      const inner = shellLine(lockCommand(["elect"], HOLDER));
      const leaving = shellLine(lockCommand(["lock", "--leave-running"], HOLDER));
      await using wrapper = startReporting(
        folder,
        lockCommand(["lock"], `${HOLDER}; ${inner} 2>&-; ${leaving}`),
      );
      const message = await findWaitMessage(wrapper);
      // The outer lock is held by its own orphan and the one that was left, but not by the inner locks' helpers.
      const [own, , left] = wrapper.lines;
      assertEquals(message?.match(/\d+ \(\w+\)/g)?.sort(), [`${own} (sleep)`, `${left} (sleep)`].sort());
    });

    await t.step("passes on the caller's descriptors, one more, and variables of any name", async () => {
      const passed = [3, 4, 5, 6, 7, 8, 9, 189];
      for (const fd of passed) Deno.writeTextFileSync(`${folder}/${fd}`, `file ${fd}\n`);
      const list = `cd /proc/$$; echo fd/*; cat fd/[3-9] fd/189; grep -ao log.level=debug environ`;
      const opens = passed.map((fd) => `${fd}< ${fd}`).join(" ");
      const caller = ["bash", "-c", `exec env log.level=debug TMPDIR=/nonexistent "$@" ${opens}`, "bash"];
      await using direct = startCommand(folder, [...caller, "/bin/sh", "-c", list]);
      await using wrapper = startCommand(folder, [...caller, ...lockCommand(["lock"], list)]);
      await Promise.all([direct.allExited(), wrapper.allExited()]);
      assertEquals(wrapper.lines, direct.lines.with(0, direct.lines[0]!.replace("fd/189", "fd/188 fd/189")));
      assertEquals(wrapper.lines.slice(1), [...passed.map((fd) => `file ${fd}`), "log.level=debug"]);
    });

    await t.step("chooses a descriptor below the limit on open files", async () => {
      await using wrapper = startReporting(folder, [
        "prlimit",
        "--nofile=128",
        ...lockCommand(["lock"], HOLDER),
      ]);
      assertMatch(await findWaitMessage(wrapper) ?? "", /\(sleep\)/);
    });

    await t.step("chooses a higher descriptor if the caller passes all the lower ones", async () => {
      const caller = 'for fd in {3..200}; do eval "exec $fd< /dev/null"; done; exec "$@"';
      const command = ["bash", "-c", caller, "bash", ...lockCommand(["lock"], HOLDER)];
      await using wrapper = startReporting(folder, command);
      assertMatch(await findWaitMessage(wrapper) ?? "", /\(sleep\)/);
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
      const matchingAll = await findLiveProcesses([], {
        variable: "PATH",
        limit: "unlimited",
        pipeInode: undefined,
      });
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
