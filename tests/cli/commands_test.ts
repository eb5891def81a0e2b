/** Rules that hold for every command. */
import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { listOptions, toFlag } from "../../src/cli/arguments.ts";
import { loadCommands, runCommand } from "../../src/cli/command.ts";
import { parseCommandLine } from "../../src/cli/command_line.ts";
import { COMMANDS } from "../../src/cli/commands.ts";
import { runConnected } from "../../src/cli/commands/client/run_connected.ts";
import { UsageError } from "../../src/cli/errors.ts";
import { CLIENT_OPTIONS } from "../../src/cli/options.ts";
import { splitWords } from "../../src/cli/repl/tokenizer.ts";
import { connect } from "../../src/client/mod.ts";
import { ApiCluster } from "../support/api/api_cluster.ts";
import { HttpNode } from "../support/api/http_node.ts";
import { runWith, SILENT_IO } from "../support/cli/capture.ts";
import { goldenFile } from "../support/golden.ts";
import { testOnLoopback } from "../support/loopback.ts";
import { eventually, WAIT_TIMEOUT_MS } from "../support/waiting.ts";
import expected from "./testdata/commands.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);
const ALL = await loadCommands(COMMANDS);
const FLAGS = Map.groupBy(ALL.flatMap(({ options }) => listOptions(options)), ({ key }) => key);

Deno.test("the table lists exactly the names that each module defines", async () => {
  for (const [words, load] of Object.entries(COMMANDS)) {
    const names = (await load()).default.flatMap((
      { name, aliases = [] },
    ) => [name.split(" ")[0], ...aliases]);
    assertEquals(new Set(names), new Set(words.split(" ")));
  }
});

Deno.test("a flag takes the same kind of value in every command", () => {
  // status --wait says what to wait for. queue enqueue --wait has only one thing to wait for, and takes no value.
  for (const [key, uses] of FLAGS) {
    assertEquals(new Set(uses.map(({ value }) => value)).size, key === "wait" ? 2 : 1, key);
  }
});

Deno.test("every command accepts its examples, and rejects every flag that it does not define", async () => {
  for (const command of ALL) {
    const lines = command.examples.flatMap((line) => /\bdrafty(?:\.js)? ([^|<>)]*)/.exec(line)?.[1] ?? []);
    for (const line of lines) await parseCommandLine(COMMANDS, splitWords(line.replace(/^--/, "serve --")));
    const name = command.name.split(" ");
    const table = { [name[0]!]: () => Promise.resolve({ default: [command] }) };
    for (
      const flag of [...FLAGS.keys()].filter((key) => key !== "help" && !(key in command.options)).map(toFlag)
    ) {
      await assertRejects(() => parseCommandLine(table, [...name, flag]), UsageError, ` ${flag};`);
    }
  }
});

/** These need processes or a stopped node's files. Their own tests cover their options. */
const NOT_RUN = /^(serve|dev|demo|bench|playground|console|client|adopt|resume|recover|restore|log|check)$/;
/** DIR is a temporary directory. */
const LINES =
  `history enable; history status; put k v; set k v; putrnd; get k; list k; increment n; touch k --ttl 1h
watch k --initial --limit 1; history show k; revert n --to 2 --yes; atomic; export DIR/keys; import DIR/keys
export DIR/keys; backup DIR/keys; delete k; delete --all; history compact 2; history disable; put k v --db d; db list; db drop d
lock l true; elect l true; export --prefix k DIR/some; locks; lease list; lease revoke 1; machine submit x; machine query x; status; explain; ping; snapshot
queue enqueue q 1; queue stats; queue list q; queue retry q --all; queue cancel q 000000000000002a0000; queue purge q
queue get q 000000000000002a0000; queue find q id
queue pause q; queue resume q; queue configure q --concurrency 1; queue settings q
queue groups q; queue tenants q; queue update q 000000000000002a0000 1
init --hosts a,b --dir DIR/c; config; permissions; token add t --role read; token rotate t; token rotate t; token list
token rotate t --retire; token rotate t; token remove t; cert node 1; cert client c; cert show; cert init --next
cert init --retire`.split(/; |\n/);

testOnLoopback("every option that a command defines is read by its action", async () => {
  await using node = await HttpNode.start();
  using cleanup = new DisposableStack();
  const folder = cleanup.adopt(Deno.makeTempDirSync(), (path) => Deno.removeSync(path, { recursive: true }));
  const io = { ...SILENT_IO, input: () => new TextEncoder().encode('set ["a"] b') };
  const read = new Set<string>();
  for (const line of LINES) {
    const invocation = await parseCommandLine(
      COMMANDS,
      line.split(" ").map((word) => word.replace("DIR", folder)),
    );
    assert("command" in invocation);
    const { name, isClient } = invocation.command;
    const spy = <T extends object>(target: T) =>
      new Proxy(target, { get: (_, key) => read.add(`${name} ${String(key)}`) && Reflect.get(target, key) });
    const target = isClient
      ? { server: [{ host: "127.0.0.1", port: node.clientPort }], timeout: WAIT_TIMEOUT_MS }
      : { config: `${folder}/c/admin/cluster.toml` };
    const args = spy({ ...invocation.args, ...target, sources: spy({}) });
    // A command that fails too early leaves options unread.
    await (isClient ? runConnected : runCommand)({ ...invocation, args }, io).catch(() => {});
  }
  const defined = ALL.filter(({ name }) => !NOT_RUN.test(name)).flatMap(({ name, options, isClient }) =>
    Object.keys(options).filter((key) => !(isClient && key in CLIENT_OPTIONS)).map((key) => `${name} ${key}`)
  );
  assertEquals(defined.filter((option) => !read.has(option)), []);
});

testOnLoopback("commands that destroy several items ask first, and say how many", async () => {
  await using node = await HttpNode.start();
  const server = `127.0.0.1:${node.clientPort}`;
  await using client = await connect(server, { timeoutMs: WAIT_TIMEOUT_MS });
  const lease = await client.lease({ ttlMs: 600_000 });
  await client.history.enable();
  for (const key of ["a/1", "a/2", "b", "c", "d"]) await client.put(key, "v", { lease });
  await client.database("shop").put(["k"], "v");
  await client.queue("mail").enqueue(1);
  const questions: string[] = [];
  const input = () => new TextEncoder().encode("delete --prefix a/");
  const answer = async (line: string, text: string) => {
    const prompt = (question: string) => {
      questions.push(question.trim());
      return text;
    };
    const args = [...line.split(" "), "--server", server, "--timeout", "1m"];
    return (await runWith({ canPrompt: true, prompt, input }, ...args)).exitCode;
  };
  for (
    const line of [
      "delete --all",
      "delete --all --db shop",
      "delete --prefix a/",
      "atomic",
      "queue purge mail",
      "history compact 3",
      "history enable --max-revisions 1",
      "history disable",
      `lease revoke ${lease.id}`,
    ]
  ) {
    assertEquals(await answer(line, "n"), 1, line);
  }
  assertEquals(await answer("db drop shop", "yes"), 1);
  assertEquals(await answer("history enable --max-age 7d", "n"), 0);
  assertEquals(await answer("list --native --db shop", "n"), 2);
  golden("questions", questions);
  assertEquals(await client.count(), 5);
  await answer("delete --prefix b", "y");
  await answer("delete --prefix c", "YES");
  await answer("delete --prefix d --yes", "n");
  await answer("db drop shop", "shop");
  assertEquals([await client.count(), await client.databases()], [2, []]);
});

testOnLoopback("backup and export ask before they replace a file, but only on a terminal", async () => {
  await using node = await HttpNode.start();
  using cleanup = new DisposableStack();
  const path = cleanup.adopt(Deno.makeTempFileSync(), Deno.removeSync);
  for (const command of ["backup", "export"]) {
    const replaces = async (canPrompt: boolean, answer: string, ...flags: string[]) => {
      Deno.writeTextFileSync(path, "old");
      const args = [command, path, "--server", `127.0.0.1:${node.clientPort}`, "--timeout", "1m", ...flags];
      const { exitCode } = await runWith({ canPrompt, prompt: () => answer }, ...args);
      return [exitCode, Deno.readTextFileSync(path) !== "old"];
    };
    assertEquals(await replaces(true, "n"), [1, false]);
    assertEquals(await replaces(true, "y"), [0, true]);
    assertEquals(await replaces(true, "n", "--yes"), [0, true]);
    assertEquals(await replaces(false, "n"), [0, true]);
  }
});

testOnLoopback("the command that delete suggests undoes it", async () => {
  await using node = await HttpNode.start();
  let advice = "";
  const prompt = (question: string) => {
    advice = /drafty (revert .*)/.exec(question)?.[1] ?? advice;
    return "y";
  };
  const run = async (line: string) => {
    const args = splitWords(`${line} --server 127.0.0.1:${node.clientPort} --timeout 1m`);
    const { exitCode, err } = await runWith({ canPrompt: true, prompt }, ...args);
    assertEquals(exitCode, 0, `${line}: ${err}`);
  };
  await run("history enable");
  await run("history enable --db shop");
  for (const [prefix, flags] of [["a/", "--db shop"], ["[a", "--native"]]) {
    await run(`put ${prefix}1 v ${flags}`);
    await run(`delete --prefix ${prefix} ${flags}`);
    await run(advice);
    await run(`get ${prefix}1 ${flags}`);
  }
});

testOnLoopback("lease revoke --owner hands no lock to the owner's waiters", async () => {
  await using cluster = await ApiCluster.start();
  const server = `127.0.0.1:${cluster.config.nodes[0]?.clientPort}`;
  await using client = await connect(server, { token: "admin-token", timeoutMs: WAIT_TIMEOUT_MS });
  const locks = client.database("drafty.locks");
  await client.lock("a", { ttlMs: 600_000 });
  client.lock("a", { ttlMs: 600_000 }).catch(() => {});
  await eventually("a waiter", WAIT_TIMEOUT_MS, async () => await locks.count() === 2);
  const [, waiter] = await locks.list().toArray();
  using watcher = locks.watch();
  await watcher.ready;
  using cleanup = new DisposableStack();
  const tokenFile = cleanup.adopt(Deno.makeTempFileSync(), Deno.removeSync);
  Deno.writeTextFileSync(tokenFile, "admin-token");
  const { err } = await runWith(
    {},
    "--token-file",
    tokenFile,
    ...splitWords(`lease revoke --owner admin --server ${server} --timeout 1m`),
  );
  assertEquals(err, "");
  const { events } = (await watcher.batches().next()).value!;
  assertEquals(events.map(({ key }) => key), [waiter!.key]);
});

testOnLoopback("with --json, a sum that is out of range has its key", async () => {
  await using node = await HttpNode.start();
  const options = ["--max=0", "--json", `--server=127.0.0.1:${node.clientPort}`, "--timeout=1m"];
  const readKey = async (...key: string[]) =>
    JSON.parse((await runWith({}, "increment", ...key, ...options)).err).key;
  assertEquals(await readKey("stock"), "stock");
  assertEquals(await readKey('["a",{"bigint":"1"}]', "--db=shop"), ["a", { bigint: "1" }]);
});

testOnLoopback("queue retry says whether it got too little or too much", async () => {
  const retry = (...words: string[]) => runWith({}, "queue", "retry", "mail", ...words);
  assertMatch((await retry()).err, /requires a job ID, or --all/);
  assertMatch((await retry("000000000000002a0000", "--all")).err, /not both/);
});
