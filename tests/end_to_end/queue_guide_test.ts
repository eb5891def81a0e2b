/** Runs the commands, the handlers and the Python worker of docs/guides/queues.md and jobs.md. */
import { assert, assertEquals, assertMatch, assertObjectMatch, assertRejects } from "@std/assert";
import { createServer } from "node:http";
import GUIDE from "../../docs/guides/queues.md" with { type: "text" };
import JOBS_GUIDE from "../../docs/guides/jobs.md" with { type: "text" };
import REFERENCE from "../../docs/reference/client.md" with { type: "text" };
import { connect, NonRetryableError, QuotaExceededError, RetryLaterError } from "../../src/client/mod.ts";
import { goldenFile } from "../support/golden.ts";
import expected from "./testdata/queue_guide.golden" with { type: "text" };
import { programProblem, testOnProcesses } from "../support/registration.ts";
import { eventually, WAIT_TIMEOUT_MS } from "../support/waiting.ts";
import { failureText, runWith, successText } from "../support/cli/capture.ts";
import { HttpCluster } from "../support/api/http_node.ts";

const golden = goldenFile(import.meta, expected);
/** Hides ids, times and sizes, which also change a column's width. A queue's limit depends on the host's memory. */
const normalize = (text: string) =>
  text.replaceAll(/\b0{12}\w{8}\b|\S+T\S+Z|[\d.]+ [kMG]?B/g, "N").replaceAll(/ +/g, " ").trim();
const serverOptions = (
  { servers: [server] }: HttpCluster,
) => ["--server", `127.0.0.1:${server?.port}`, "--timeout", "20s"];

testOnProcesses(
  "the queue guide shows real output, and its Python worker handles and fails jobs",
  async () => {
    await using cluster = new HttpCluster(1);
    await cluster.start(1);
    await using client = await connect({ servers: cluster.servers, timeoutMs: 20_000 });
    const localize = (text = "") => text.replaceAll(":9101", `:${cluster.config.nodes[0]?.httpPort}`);
    const args = ["-u", "-c", localize(/^```python\n([^]*?)^```/m.exec(GUIDE)?.[1])];
    await using worker = new Deno.Command("python3", { args, stdout: "piped" }).spawn();
    const printed = worker.stdout.text();
    const steps = [...GUIDE.matchAll(/^\$ (.*(?:\n {4}.*)*)\n([^]*?)(?=^\$ |^```)/gm)];
    assert(steps.length > 0);
    for (const [, command = "", shown = ""] of steps) {
      const [program, ...words] = command.replaceAll("'", "").split(" ");
      const output = program === "drafty"
        ? successText(await runWith({}, ...words, ...serverOptions(cluster)))
        : new TextDecoder().decode(
          (await new Deno.Command("sh", { args: ["-c", localize(command)] }).output()).stdout,
        );
      assertEquals(normalize(output), normalize(shown));
      await eventually("the worker to be idle", WAIT_TIMEOUT_MS, async () => {
        const { ready, claimed } = await client.queue("mail").stats();
        return ready + claimed === 0;
      });
    }
    worker.kill();
    assertEquals(await printed, "sending to ada@example.com\n");
  },
  programProblem("python3") ?? programProblem("curl"),
);

testOnProcesses("the queue guide's Python worker outlasts a node that dies while it responds", async () => {
  await using cluster = new HttpCluster(1);
  const port = cluster.address(1).httpPort!;
  const source = /^```python\n([^]*?)^```/m.exec(GUIDE)![1]!.replace(":9101", `:${port}`);
  const dying = createServer((request, response) => {
    dying.close();
    request.resume().on("end", () => {
      response.writeHead(200, { "content-length": 100 }).write('{"message":', () => response.socket?.end());
    });
  }).listen(port, "127.0.0.1");
  await using worker = new Deno.Command("python3", { args: ["-u", "-c", source], stdout: "piped" }).spawn();
  let printed = "";
  const reading = Array.fromAsync(worker.stdout, (bytes) => printed += new TextDecoder().decode(bytes));
  for (const error of [/IncompleteRead/, /IncompleteRead[^]*refused/]) {
    await eventually(`the worker to print ${error}`, WAIT_TIMEOUT_MS, () => error.test(printed));
  }
  await cluster.start(1);
  await using client = await connect({ servers: cluster.servers, timeoutMs: 20_000 });
  await client.queue("mail").enqueue({ to: "ada" });
  await eventually("the job", WAIT_TIMEOUT_MS, () => printed.includes("sending to ada"));
  worker.kill();
  await reading;
}, programProblem("python3"));

testOnProcesses("drafty queue asks before deleting on a terminal, and rejects bad input", async () => {
  await using cluster = new HttpCluster(1);
  await cluster.start(1);
  const queue = (line: string, reply?: string) =>
    runWith(
      reply === undefined ? {} : { canPrompt: true, prompt: () => reply },
      "queue",
      ...line.split(" "),
      "--db",
      "shop",
      ...serverOptions(cluster),
    );
  const enqueue = `enqueue mail hello --as text --delay 7d --guid ${"ab".repeat(16)}`;
  const id = successText(await queue(enqueue)).trim();
  assertEquals(successText(await queue(enqueue)).trim(), id);
  successText(await queue("enqueue mail [1] --delay -5s"));
  for (const line of [`cancel mail ${id}`, "purge mail"]) {
    assertMatch(failureText(await queue(line, "no"), 1), /nothing was changed/);
  }
  for (
    const line of [
      "enqueue mail hello",
      "enqueue mail 1 --delay 367d",
      "enqueue mail 1 --delay -5",
      "retry mail",
      "cancel mail 7",
      "purge mail --state dead",
    ]
  ) {
    failureText(await queue(line), 2);
  }
  assertMatch(successText(await queue(`get mail ${id}`)), /^state: +delayed until 2/m);
  const listed: { state: string; json: unknown }[] = JSON.parse(successText(await queue("list mail --json")));
  assertEquals(listed.map(({ state, json }) => [state, json]), [["delayed", "hello"], ["ready", [1]]]);
  assertObjectMatch(JSON.parse(successText(await queue(`get mail ${id} --json`))), {
    ...listed[0],
    lapses: 0,
  });
  successText(await queue(`retry mail ${id}`));
  failureText(await queue(`retry mail ${id}`), 1);
  assertEquals(successText(await queue(`cancel mail ${id}`, "yes")), "deleted 1 job\n");
  for (const missing of [id, "7"]) {
    assertMatch(
      failureText(await queue(`get mail ${missing}`), 1),
      /completed, cancelled, dropped or unknown/,
    );
  }
  assertEquals(successText(await queue("purge mail --yes", "no")), "deleted 1 job\n");

  const holder = successText(await queue("enqueue mail 1 --tenant a --dedup-id x --dedup-until started"));
  assertEquals(await queue("find mail x --tenant a"), await queue(`get mail ${holder.trim()}`));
  assertMatch(failureText(await queue("find mail x"), 1), /no job without a tenant that holds .* id x/);
});

testOnProcesses("drafty queue list --json prints every message unless it is limited", async () => {
  await using cluster = new HttpCluster(1);
  await cluster.start(1);
  await using client = await connect({ servers: cluster.servers, timeoutMs: 20_000 });
  const list = (...words: string[]) =>
    runWith({}, "queue", "list", "mail", ...words, ...serverOptions(cluster));
  const count = async (...words: string[]) => JSON.parse(successText(await list("--json", ...words))).length;
  assertEquals(await count(), 0);
  await Promise.all(Array.from({ length: 101 }, (_, id) => client.queue("mail").enqueue(id)));
  assertEquals([await count(), await count("--limit", "3")], [101, 3]);
  assertMatch((await list()).err, /showing the first 100/);
});

testOnProcesses(
  "the queue guide's handler honours Retry-After",
  async () => {
    await using cluster = new HttpCluster(1);
    await cluster.start(1);
    await using client = await connect({ servers: cluster.servers, timeoutMs: 20_000 });
    const worker = /```ts ignore\n([^]*?)```/.exec(GUIDE.split("## Put a job off")[1]!)![1]!;
    const body = worker.replace(/^import .*/, "").replaceAll(/^await /gm, "void ");
    const source = `export default async (client, RetryLaterError) => { ${body} }`;
    const { default: start } = await import(`data:application/typescript,${encodeURIComponent(source)}`);
    await start(client, RetryLaterError);

    await using endpoint = Deno.serve(
      { hostname: "127.0.0.1", port: 0, onListen() {} },
      async (request) =>
        new Response(null, { status: 429, headers: { "retry-after": await request.text() } }),
    );
    const webhooks = client.queue("webhooks");
    for (const body of ["7200", new Date(Date.now() + 7_200_000).toUTCString()]) {
      const { id } = await webhooks.enqueue({ url: `http://127.0.0.1:${endpoint.addr.port}`, body });
      await eventually(
        "the job to be put off",
        WAIT_TIMEOUT_MS,
        async () => (await webhooks.get(id))?.state === "delayed",
      );
      const job = await webhooks.get(id);
      assertEquals([job?.attempts, Math.round((Number(job?.time) - Date.now()) / 3_600_000)], [0, 2]);
    }
  },
);

testOnProcesses(
  "the programs that wait for a job and run a pipeline print what the guide shows",
  async () => {
    await using cluster = new HttpCluster(1);
    await cluster.start(1);
    const programs = Array.from(JOBS_GUIDE.matchAll(/```js\n([^]*?)```/g), ([, program]) => program!);
    assertEquals(programs.length, 2);
    for (const program of programs) {
      const source = `export default async (connect, console, NonRetryableError) => { ${
        program.replace(/^import .*/, "")
      } }`;
      const { default: start } = await import(`data:text/javascript,${encodeURIComponent(source)}`);
      const logged: string[] = [];
      const log = (...words: string[]) => logged.push(words.join(" "));
      await start(() => connect({ servers: cluster.servers, timeoutMs: 20_000 }), { log }, NonRetryableError);
      assertEquals(logged, [/console\.log.* \/\/ (.*)/.exec(program)![1]]);
    }
  },
);

testOnProcesses("status, explain and queue stats lead to a full queue and to a failed job", async () => {
  await using cluster = new HttpCluster(1, "[storage]\nquota_bytes = 2000000");
  await cluster.start(1);
  await using client = await connect({ servers: cluster.servers, timeoutMs: 20_000 });
  const run = async (line: string) =>
    successText(await runWith({}, ...line.split(" "), ...serverOptions(cluster)));
  await client.queue("tenant-a").enqueue("job");
  const stop = new AbortController();
  await client.queue("tenant-a").listen(() => Promise.reject(new NonRetryableError("expected")), {
    signal: stop.signal,
    onError: () => stop.abort(),
  });
  const enqueue = () => client.queue("tenant-b").enqueue("x".repeat(100_000));
  for (let count = 0; count < 10; count++) await enqueue();

  const status = await run("status --wait healthy");
  assertMatch(status, /^warning: queue space is 8\d% full/m);
  const explanation = await run("explain");
  assertMatch(explanation, /^Healthy, but queue space is 8\d% full/);
  assertMatch(explanation, /^Queue space is 8\d% full[^]*^1 job has failed/m);
  assert(!`${status}${explanation}`.includes("tenant"));
  assertMatch(await run("queue stats"), /full: tenant-b\nwarning: failed jobs: tenant-a\n$/);
  const { usedBytes, limitBytes } = await client.queue("tenant-b").stats();
  const { used_bytes, limit_bytes } = JSON.parse(await run("queue stats tenant-b --json"));
  assertEquals([used_bytes, limit_bytes, Math.floor(usedBytes / 100_000)], [usedBytes, limitBytes, 10]);

  await enqueue();
  assertEquals((await assertRejects(enqueue, QuotaExceededError)).reason, "queueFull");
});

testOnProcesses("a full queue rejects only its enqueues, and a full store still lets it drain", async () => {
  await using cluster = new HttpCluster(1, "[storage]\nquota_bytes = 1000000");
  await cluster.start(1);
  await using client = await connect({ servers: cluster.servers, timeoutMs: 20_000 });
  const queue = client.queue<string>("stuck");
  /** Writes ever smaller values until none fits, and returns the reason of the last rejection. */
  const fill = async (write: (value: string) => Promise<unknown>) => {
    let reason;
    for (const length of [50_000, 2_000, 0]) {
      ({ reason } = await assertRejects(async () => {
        for (;;) await write("x".repeat(length));
      }, QuotaExceededError));
    }
    return reason;
  };
  const handleOne = async (handler: (message: string) => unknown) => {
    const stop = new AbortController();
    const errors: unknown[] = [];
    await queue.listen((message) => (stop.abort(), handler(message)), {
      concurrency: 1,
      signal: stop.signal,
      onError: (error) => errors.push(error),
    });
    return errors;
  };

  assertEquals(await fill((value) => queue.enqueue(value)), "queueFull");
  const order = client.atomic().set("order", "one chair").enqueue(queue, "job");
  assertEquals((await assertRejects(() => order.commit(), QuotaExceededError)).reason, "queueFull");
  assertEquals(await client.get("order"), undefined);
  const [error] = await handleOne((message) => queue.enqueue(message));
  assert(error instanceof QuotaExceededError);
  await client.queue("other").enqueue("job");
  await client.put("order", "one chair");
  successText(await runWith({}, "status", "--wait", "healthy", ...serverOptions(cluster)));

  assertEquals(await fill((value) => client.put(`results/${crypto.randomUUID()}`, value)), "storeFull");
  const enqueue = () => client.queue("other").enqueue("job");
  assertEquals((await assertRejects(enqueue, QuotaExceededError)).reason, "storeFull");
  const { ready } = await queue.stats();
  await handleOne(() => Promise.reject(new NonRetryableError("expected")));
  assertEquals([await queue.retryAll(), await handleOne(() => {}), await queue.purge()], [1, [], ready - 1]);
  await enqueue();
});

testOnProcesses("the reference's repair makes only the jobs due that are too far ahead", async () => {
  await using cluster = new HttpCluster(1);
  await cluster.start(1);
  await using client = await connect({ servers: cluster.servers, timeoutMs: 20_000 });
  const mail = client.queue("mail");
  const enqueue = (delayMs: number) => mail.enqueue("job", { delayMs });
  // More than one page of the list, which changes while it is read.
  await Promise.all(Array.from({ length: 1_200 }, () => enqueue(365 * 86_400_000)));
  await enqueue(3_600_000);
  const body = /```ts ignore\n([^]*?)```/.exec(REFERENCE.split("### Delays")[1]!)![1];
  const source = `export default async (mail) => { ${body} }`;
  const { default: repair } = await import(`data:application/typescript,${encodeURIComponent(source)}`);
  await repair(mail);
  const { ready, delayed } = await mail.stats();
  assertEquals({ ready, delayed }, { ready: 1_200, delayed: 1 });
});

testOnProcesses(
  "an operator finds a blocked group, and pauses, limits and purges, with the CLI",
  async () => {
    await using cluster = new HttpCluster(1);
    await cluster.start(1);
    await using client = await connect({ servers: cluster.servers, timeoutMs: 20_000 });
    const enqueue = "queue enqueue orders 1 --backoff none --group";
    let transcript = "";
    const run = async (...lines: string[]) => {
      for (const line of lines) {
        const { out, err } = await runWith({}, ...line.split(" "), ...serverOptions(cluster));
        const shown = line === "explain"
          ? out.replaceAll("\n", " ").match(/1 queue is paused.*blocked shows which/)
          : out + err;
        transcript += `$ drafty ${line}\n${normalize(`${shown}`.replaceAll(/[\d.]+ m?s\b/g, "N"))}\n\n`;
      }
    };
    await run(`${enqueue} a`, `${enqueue} a --priority -5`);
    void client.queue("orders").listen(() => Promise.reject("expected"), { onError() {} });
    await eventually(
      "a failure",
      WAIT_TIMEOUT_MS,
      async () => (await client.queue("orders").stats()).failed > 0,
    );
    await run(
      "queue pause orders",
      ...Array(2).fill(`${enqueue} b --dedup-id x --dedup-until started`),
      "explain",
      "queue stats orders",
      "queue groups orders",
      "queue groups orders --blocked --json",
      "queue list orders --group a",
      "queue configure orders --concurrency 5 --rate-limit 100/1m --failed-retention 30d",
      "queue configure orders --concurrency default --group-concurrency 2 --json",
      "queue purge orders --group a",
      "queue resume orders",
      "queue settings orders",
      "queue configure orders",
      "queue configure orders --rate-limit 100",
      "queue purge orders --group=",
      `${enqueue} a --dedup-id x`,
      `${enqueue} a --priority 1001`,
    );
    golden("controls", transcript);
  },
);

testOnProcesses("an operator finds, pauses, limits, repairs and purges a tenant with the CLI", async () => {
  await using cluster = new HttpCluster(1);
  await cluster.start(1);
  await using client = await connect({ servers: cluster.servers, timeoutMs: 20_000 });
  const hooks = client.queue("hooks");
  const { id } = await hooks.enqueue("bad", { tenant: "acme", group: "a", backoffScheduleMs: [] });
  await hooks.enqueue("bad", { tenant: "globex", backoffScheduleMs: [] });
  await hooks.tenant("globex").configure({ rateLimit: { max: 1, windowMs: 3_600_000 } });
  const stop = new AbortController();
  const listening = hooks.listen(() => Promise.reject("expected"), { signal: stop.signal, onError() {} });
  await eventually("the failures", WAIT_TIMEOUT_MS, async () => (await hooks.stats()).failed === 2);
  stop.abort();
  await listening;
  const debounce = "--tenant acme --group a --dedup-id x --dedup-until started --replace";
  let transcript = "";
  for (
    const line of [
      `queue enqueue hooks 1 ${debounce}`,
      `queue enqueue hooks 2 ${debounce}`,
      "queue enqueue hooks 3 --group a",
      `queue update hooks ${id} good --as text`,
      `queue get hooks ${id}`,
      "queue retry hooks --all --tenant globex",
      "queue configure hooks --tenant-concurrency 10 --tenant-rate-limit 5/1s --tenant-max-jobs 100",
      "queue configure hooks --tenant acme --max-jobs 2",
      "queue pause hooks --tenant acme --for 1h",
      "queue stats hooks",
      "queue stats hooks --tenant globex",
      "queue tenants hooks --held",
      "queue groups hooks",
      "queue groups hooks --tenant acme",
      "queue list hooks --tenant acme",
      "queue list hooks --group a --state failed",
      "queue purge hooks --group a --state failed",
      "queue purge hooks --group a --state failed --yes --json",
      "queue resume hooks --tenant acme",
      "queue resume hooks --tenant acne",
      "queue resume hooks --db shop",
      "queue resume hoks",
      "queue pause hoks --json",
      "queue resume hoks",
      "queue configure reports --concurrency 1",
      "queue purge hooks --tenant=",
      "queue purge hooks --tenant acme --group b",
      "queue purge hooks --tenant acme",
      "queue list hooks",
      `queue update hooks ${id} 1`,
      `queue retry hooks ${id} --tenant acme`,
      "queue stats --tenant acme",
      "queue configure hooks --max-jobs 1",
      "queue configure hooks --tenant acme --group-concurrency 2",
      "queue enqueue hooks 1 --replace",
    ]
  ) {
    let asked = "";
    const prompt = (question: string) => (asked = `${question}\n`, "yes");
    const { out, err } = await runWith(
      { canPrompt: true, prompt },
      ...line.split(" "),
      ...serverOptions(cluster),
    );
    const shown = line === "explain" ? out.match(/^.*tenant.*$/gim)?.join("\n") : asked + out + err;
    transcript += `${normalize(`$ drafty ${line}\n${shown}`.replaceAll(/ [\d.]+ m?s\b/g, " N"))}\n\n`;
  }
  golden("tenants", transcript);
});

testOnProcesses("the queue guide's examples of groups, deduplication and limits work", async () => {
  await using cluster = new HttpCluster(1);
  await cluster.start(1);
  await using client = await connect({ servers: cluster.servers, timeoutMs: 20_000 });
  const orders = client.queue("orders");
  for (
    const heading of ["Groups: order and fairness", "Deduplication", "Deduplication", "Pause and limits"]
  ) {
    const [, example] = /```ts ignore\n([^]*?)```/.exec(GUIDE.split(`## ${heading}\n`)[1]!)!;
    await new Function("orders", `return (async () => { ${example} })()`)(orders);
  }
  assertEquals(await Array.fromAsync(orders.list("ready"), ({ group }) => group), ["account-7", undefined]);
  assertEquals((await orders.settings()).rateLimit, { max: 100, windowMs: 1_000 });
});

testOnProcesses("explain counts and names the tenants that are held back", async () => {
  await using cluster = new HttpCluster(1);
  await cluster.start(1);
  await using client = await connect({ servers: cluster.servers, timeoutMs: 20_000 });
  const hooks = client.queue("hooks");
  await hooks.tenant("acme").pause();
  await hooks.tenant("initech").configure({ maxJobs: 1 });
  for (const tenant of ["initech", "free"]) await hooks.enqueue(1, { tenant });
  const { out } = await runWith({}, "explain", ...serverOptions(cluster));
  assertEquals(
    out.replaceAll("\n", " ").match(/(1 tenant is|Tenants of).*?\./g)?.join(" "),
    "1 tenant is paused, 1 tenant is full: drafty queue tenants QUEUE shows which. " +
      "Tenants of queue hooks: initech (full), acme (paused).",
  );
});

testOnProcesses("the queue guide's debounced jobs become one", async () => {
  await using cluster = new HttpCluster(1);
  await cluster.start(1);
  await using client = await connect({ servers: cluster.servers, timeoutMs: 20_000 });
  const [, body] = /```ts ignore\n([^]*?)```/.exec(GUIDE.split("### Debouncing")[1]!)!;
  const source = `export default async (client) => { ${body} }`;
  const { default: edit } = await import(`data:application/typescript,${encodeURIComponent(source)}`);
  await Promise.all([edit(client), edit(client)]);
  const { ready, delayed } = await client.queue("index").stats();
  assertEquals(ready + delayed, 1);
});

testOnProcesses(
  "drafty queue enqueue --wait prints a result or fails, and get reads the outcome",
  async () => {
    await using cluster = new HttpCluster(1);
    await cluster.start(1);
    await using client = await connect({ servers: cluster.servers, timeoutMs: 20_000 });
    for (const [handle, db] of [[client, ""], [client.database("shop"), " --db shop"]] as const) {
      const run = (line: string) => runWith({}, ...(line + db).split(" "), ...serverOptions(cluster));
      const wait = (rest: string) =>
        run(`queue enqueue jobs --outcome runs/7 --outcome-ttl 1h --wait ${rest}`);
      void handle.queue<number>("jobs").listen(async (n, { id }) => {
        if (n === 0) throw new NonRetryableError("zero\x1b[2J");
        if (n === 1) await handle.queue("jobs").cancel(id);
        return n === 2 ? 2n : n === 3 ? undefined : { square: n * n };
      }, { onError() {} });
      assertEquals(successText(await wait("7")), '{"square":49}\n');
      const completed = JSON.parse(successText(await wait("7 --json")));
      const { id, ended_at: endedAt } = completed;
      const fields = { state: "completed", id, queue: "jobs", result: { square: 49 } };
      assertEquals(completed, { ok: true, ...fields, ended_at: endedAt });
      assertEquals(JSON.parse(successText(await run("get runs/7"))), { ...fields, endedAt });
      assertMatch(failureText(await wait("0"), 1), /has failed: NonRetryableError: zero\\\w+\[2J\n$/);
      assertMatch(failureText(await wait("1"), 1), /was cancelled/);
      const lost = await wait("2 --json");
      assertMatch(JSON.parse(lost.out).result_error, /bigint/);
      assertEquals([lost.exitCode, JSON.parse(lost.out).state], [11, "completed"]);
      assertEquals(successText(await wait("3")), "");
      const own = (n: number) =>
        run(`queue enqueue jobs ${n} --outcome-prefix runs/ --outcome-ttl 1h --wait`);
      assertEquals((await Promise.all([4, 5].map(own))).map(successText), [
        '{"square":16}\n',
        '{"square":25}\n',
      ]);

      const taken = wait("6 --delay 1h");
      await eventually(
        "the job",
        WAIT_TIMEOUT_MS,
        async () => (await handle.queue("jobs").stats()).delayed > 0,
      );
      const child = successText(await run("queue enqueue idle 1 --outcome runs/7 --outcome-ttl 1h")).trim();
      assertMatch(failureText(await taken, 1), /has taken the key "runs\/7"/);
      assertMatch(
        failureText(await wait("8 --after-key runs/8 --after-timeout 1h"), 1),
        /"runs\/8" does not/,
      );
      const parentId = successText(await run("queue enqueue parents 1 --after-key runs/7 --after-timeout 1h"))
        .trim();
      assertMatch(successText(await run(`queue get parents ${parentId}`)), /1 pending outcome.*"runs\/7"/);
      failureText(await run(`queue cancel idle ${child} --state failed`), 1);
      successText(await run(`queue cancel idle ${child} --state ready`));
      assertEquals((await handle.queue("parents").get(parentId))?.state, "ready");

      const both = "--outcome key --outcome-prefix key/ --outcome-ttl 1h";
      for (const partial of [
        "--wait",
        "--outcome key",
        "--outcome-ttl 1h --wait",
        both,
        "--after-key key",
        "--after-timeout 1h",
      ]) {
        failureText(await run(`queue enqueue jobs 1 ${partial}`), 2);
      }
    }
  },
);

testOnProcesses("the CLI says what a job waits for, and when suspects hold up the workers", async () => {
  await using cluster = new HttpCluster(1);
  await cluster.start(1);
  await using client = await connect({ servers: cluster.servers, timeoutMs: 20_000 });
  const thumbs = client.queue("thumbs");
  const claim = (ttlMs: number) =>
    cluster.fetch(1, "/v1/queues/thumbs/claim", {
      method: "POST",
      headers: { "x-requested-with": "drafty" },
      body: JSON.stringify({ ttl_ms: ttlMs }),
    }).then((response) => response.json());
  let transcript = "";
  const show = async (...lines: string[]) => {
    for (const line of lines) {
      const { out, err } = await runWith({}, ...line.split(" "), ...serverOptions(cluster));
      const shown = line === "explain" ? out.match(/^.*keep lapsing.*$/gim)?.join("\n") ?? "" : out + err;
      transcript += `${normalize(`$ drafty ${line}\n${shown}`.replaceAll(/ [\d.]+ m?s\b/g, " N"))}\n\n`;
    }
  };
  const suspect = await thumbs.enqueue("huge.png", { outcome: { key: "thumbs/1", ttlMs: 60_000 } });
  const parent = await thumbs.enqueue("album", { after: { keys: ["thumbs/1"], timeoutMs: 3_600_000 } });
  // Each claim waits for the previous one to lapse. After four lapses, a suspect runs alone for ten minutes.
  for (const ttlMs of [100, 100, 100, 100, 3_600_000]) await claim(ttlMs);
  const held = await thumbs.enqueue("small.png");
  await show(`queue get thumbs ${suspect.id}`, `queue get thumbs ${parent.id}`, "queue stats", "explain");
  await thumbs.pause({ forMs: 3_600_000 });
  await show(`queue get thumbs ${held.id}`, "explain");
  golden("waits", transcript);
});
