/**
 * The two command lines. Each call starts a process, and its output is read through a pipe.
 *
 * @module
 */
import { dirname, join } from "node:path";
import {
  type Driver,
  keyOf,
  LARGE_VALUE_BYTES,
  LEASE_COUNT,
  PREFIX,
  QUEUE,
  repeat,
  type Task,
  VALUE_BYTES,
} from "./task.ts";

const VALUE = "x".repeat(VALUE_BYTES);
const NEWLINE = 0x0a;

interface RunOptions {
  readonly input?: string;
  /** Ends a command that would run on, once it has printed this many lines. */
  readonly maxLines?: number;
}

/** The standard output of a command. It is decoded only on demand, so that checking it takes little time. */
class Printed {
  readonly chunks: Uint8Array[] = [];
  bytes = 0;
  lines = 0;

  get text(): string {
    const decoder = new TextDecoder();
    return this.chunks.map((chunk) => decoder.decode(chunk, { stream: true })).join("");
  }
}

async function runCommand(program: string, args: string[], { input = "", maxLines = Infinity }: RunOptions) {
  const child = new Deno.Command(program, { args, stdin: "piped", stdout: "piped", stderr: "piped" }).spawn();
  const errors = new Response(child.stderr).text();
  await new Blob([input]).stream().pipeTo(child.stdin);
  const printed = new Printed();
  for await (const chunk of child.stdout) {
    printed.chunks.push(chunk);
    printed.bytes += chunk.length;
    for (let at = -1; (at = chunk.indexOf(NEWLINE, at + 1)) >= 0;) printed.lines++;
    if (printed.lines >= maxLines) child.kill();
  }
  if ((await child.status).success || printed.lines >= maxLines) return printed;
  throw new Error(`${program} ${args.join(" ")}: ${await errors}`);
}

const backupPath = ({ folder, keys }: Task) => `${folder}/${keys}.backup`;
const exportPath = ({ folder, keys }: Task) => `${folder}/${keys}.jsonl`;
const ifHoldsAll = ({ count }: Task, bytes: number) => bytes > count * VALUE_BYTES ? count : 0;
const firstNumber = ({ text }: Printed) => Number(/\d[\d,]*/.exec(text)?.[0].replaceAll(",", ""));

export function draftyDriver(program: string): Driver {
  const run = (task: Task, args: string[], options: RunOptions = {}) =>
    runCommand(program, args.toSpliced(1, 0, `--server=${task.clientAddress}`, "--timeout=2m"), options);
  const succeeds = (...args: Parameters<typeof run>) => run(...args).then(() => true);
  return {
    get: (task) => repeat(task, async (n) => (await run(task, ["get", keyOf(n)])).text.includes(VALUE)),
    list: async (task) => (await run(task, ["list", PREFIX])).lines,
    listJson: async (task) => (await run(task, ["list", PREFIX, "--json"])).lines - 2,
    count: (task) =>
      repeat(task, async () => firstNumber(await run(task, ["list", PREFIX, "--count"])) === task.keys),
    replay: async (task) =>
      (await run(task, [
        "watch",
        "--prefix",
        PREFIX,
        `--after=${task.emptyRevision}`,
        `--limit=${task.count}`,
      ])).lines,
    put: (task) => repeat(task, (n) => succeeds(task, ["put", keyOf(n), "new"])),
    getPast: (task) =>
      repeat(
        task,
        async (n) => (await run(task, ["get", keyOf(n), `--at=${task.loadedRevision}`])).text.includes(VALUE),
      ),
    keyHistory: (task) =>
      repeat(
        task,
        async (n) => (await run(task, ["history", "show", keyOf(n), "--limit=2"])).text.includes(VALUE),
      ),
    listLeases: (task) => repeat(task, async () => (await run(task, ["lease", "list"])).lines >= LEASE_COUNT),
    transaction: (task) =>
      repeat(task, (n) => {
        const key = `other/${task.keys}/${n}`;
        const transaction = {
          checks: [{ key, version: null }],
          writes: [key, keyOf(n)].map((set) => ({ set, value: VALUE })),
        };
        return succeeds(task, ["atomic", "-"], { input: JSON.stringify(transaction) });
      }),
    lock: (task) => repeat(task, (n) => succeeds(task, ["lock", `lock-${n}`, "--", "true"])),
    putLarge: (task) =>
      repeat(
        task,
        (n) => succeeds(task, ["put", `large/${n % 5}`, "-"], { input: "x".repeat(LARGE_VALUE_BYTES) }),
      ),
    getLarge: (task) =>
      repeat(task, async () => (await run(task, ["get", "large/0"])).bytes >= LARGE_VALUE_BYTES),
    async export(task) {
      await run(task, ["export", exportPath(task), "--prefix", PREFIX]);
      return ifHoldsAll(task, Deno.statSync(exportPath(task)).size);
    },
    async backup(task) {
      await run(task, ["backup", backupPath(task)]);
      return ifHoldsAll(task, Deno.statSync(backupPath(task)).size);
    },
    async restore(task) {
      const { text } = await runCommand(program, [
        "restore",
        backupPath(task),
        `${backupPath(task)}.restored`,
        "--ignore-running",
      ], {});
      return Number(/restored (\d+) keys/.exec(text)?.[1]);
    },
    listQueue: async (task) =>
      (await run(task, ["queue", "list", QUEUE, "--state=ready", "--json"])).lines -
      2,
    purgeQueue: async (task) => firstNumber(await run(task, ["queue", "purge", QUEUE, "--yes"])),
    deleteRange: async (task) => firstNumber(await run(task, ["delete", "--prefix", PREFIX, "--yes"])),
    async revert(task) {
      await run(task, ["revert", "--prefix", PREFIX, `--to=${task.loadedRevision}`, "--yes"]);
      return task.count;
    },
    import: async (task) => firstNumber(await run(task, ["import", exportPath(task)])),
  };
}

/** @param etcd the path of etcd, which has etcdctl and etcdutl next to it */
export function etcdctlDriver(etcd: string): Driver {
  const run = (task: Task, args: string[], options: RunOptions = {}) =>
    runCommand(join(dirname(etcd), "etcdctl"), [
      `--endpoints=${task.httpAddress}`,
      "--command-timeout=2m",
      ...args,
    ], options);
  const succeeds = (...args: Parameters<typeof run>) => run(...args).then(() => true);
  const listJson = async (task: Task) =>
    ifHoldsAll(task, (await run(task, ["get", "--prefix", PREFIX, "-w=json"])).bytes);
  return {
    get: (task) => repeat(task, async (n) => (await run(task, ["get", keyOf(n)])).text.includes(VALUE)),
    list: async (task) => (await run(task, ["get", "--prefix", PREFIX])).lines / 2,
    listJson,
    count: (task) =>
      repeat(task, async () => {
        const { text } = await run(task, ["get", "--prefix", PREFIX, "--count-only", "-w=fields"]);
        return text.includes(`"Count" : ${task.keys}\n`);
      }),
    async replay(task) {
      const args = ["watch", "--prefix", PREFIX, `--rev=${task.emptyRevision + 1}`];
      return Math.min(task.count, (await run(task, args, { maxLines: 3 * task.count })).lines / 3);
    },
    put: (task) => repeat(task, (n) => succeeds(task, ["put", keyOf(n), "new"])),
    getPast: (task) =>
      repeat(
        task,
        async (n) =>
          (await run(task, ["get", keyOf(n), `--rev=${task.loadedRevision}`])).text.includes(VALUE),
      ),
    transaction: (task) =>
      repeat(task, async (n) => {
        const key = `other/${task.keys}/${n}`;
        const input = `create("${key}") = "0"\n\nput ${key} ${VALUE}\nput ${keyOf(n)} ${VALUE}\n\n\n`;
        return (await run(task, ["txn"], { input })).text.includes("SUCCESS");
      }),
    lock: (task) => repeat(task, (n) => succeeds(task, ["lock", `lock-${n}`, "--", "true"])),
    putLarge: (task) =>
      repeat(
        task,
        (n) => succeeds(task, ["put", `large/${n % 5}`], { input: "x".repeat(LARGE_VALUE_BYTES) }),
      ),
    getLarge: (task) =>
      repeat(task, async () => (await run(task, ["get", "large/0"])).bytes >= LARGE_VALUE_BYTES),
    listLeases: (task) => repeat(task, async () => (await run(task, ["lease", "list"])).lines >= LEASE_COUNT),
    export: listJson,
    async backup(task) {
      await run(task, ["snapshot", "save", backupPath(task)]);
      return ifHoldsAll(task, Deno.statSync(backupPath(task)).size);
    },
    async restore(task) {
      const target = `${backupPath(task)}.restored`;
      await runCommand(join(dirname(etcd), "etcdutl"), [
        "snapshot",
        "restore",
        backupPath(task),
        `--data-dir=${target}`,
      ], {});
      return ifHoldsAll(task, Deno.statSync(`${target}/member/snap/db`).size);
    },
    deleteRange: async (task) => firstNumber(await run(task, ["del", "--prefix", PREFIX])),
  };
}
