/** Drives the dashboard of a real cluster with tokens in a browser. */
import { assert, assertEquals, assertMatch } from "@std/assert";
import type { Page } from "playwright-core";
import { type Client, connect } from "../../../src/client/mod.ts";
import { ApiCluster, TOKENS } from "../../support/api/api_cluster.ts";
import { writeTokens } from "../../support/api/token_files.ts";
import { assertAccessible, browserTest, checkScreens } from "./browser.ts";
import { confirm, follow, openDashboard, press, signIn, waitForText } from "./dashboard_page.ts";
import { eventually, WAIT_TIMEOUT_MS } from "../../support/waiting.ts";

browserTest("the dashboard follows a cluster through failures and runs admin actions", async (browser) => {
  // A transfer must finish within one election timeout, and the browser can hog the CPU beyond the default.
  await using cluster = await ApiCluster.start(
    3,
    "election_timeout_ms = [1500, 1800]\n[storage]\nquota_bytes = 100000",
  );
  const page = await openDashboard(browser, cluster);
  await page.getByLabel("Access token").waitFor();
  assertEquals(await page.getByRole("alert").count(), 0);
  await checkScreens(page, "signed-out");
  await signIn(page, "wrong");
  await page.getByRole("alert").waitFor();
  await checkScreens(page, "wrong-token");
  await signIn(page, "admin-token\u200b"); // as pasted from a chat
  // Slow fsyncs during startup make a node unhealthy until it has measured a fast one.
  await eventually("a healthy cluster", WAIT_TIMEOUT_MS, async () => {
    await cluster.json("DELETE /v1/kv/missing");
    return await page.locator(".health.healthy").waitFor({ timeout: 3_000 }).then(() => true, () => false);
  });
  await waitForText(page, "Fault tolerance", "1 node");
  await waitForText(page, "Last backup", "Never");
  assertMatch(await page.locator(".session").innerText(), /admin[^]*node 1/);

  const row = (node: number) => page.getByRole("row", { name: `Node ${node}` });
  const [leader, follower] = (await cluster.json("GET /v1/members")).leader === 2 ? [3, 2] : [2, 3];
  await press(row(leader), "Make leader");
  await confirm(page, "Make leader");
  await waitForText(page, "Leader", `Node ${leader}`);
  const election = await page.locator("[data-kind=elected] span", { hasText: `Node ${leader}` }).first()
    .innerText();

  await press(page, "Add node");
  for (
    const [label, text] of Object.entries({
      "Node ID": "4",
      Host: "127.0.0.1",
      "Peer port": "1",
      "Client port": "2",
    })
  ) {
    await page.getByLabel(label).fill(text);
  }
  await confirm(page, "Add node");
  await press(row(4), "Remove");
  await checkScreens(page, "remove-node");
  await page.keyboard.press("Enter"); // Cancel has the focus
  await page.locator("dialog").waitFor({ state: "detached" });
  assertEquals((await cluster.json("GET /v1/members")).members.length, 4);
  await press(row(4), "Remove");
  await confirm(page, "Remove");
  assertEquals((await cluster.json("GET /v1/members")).members.length, 3);

  await cluster.json("PUT /v1/kv/large", { body: "x".repeat(90_000) });
  await page.getByRole("heading", { level: 1, name: /9\d%/ }).waitFor();
  await checkScreens(page, "quota-nearly-full");

  await cluster.stop(leader);
  await waitForText(page, "Events", `Node ${leader} went down`);
  await page.reload();
  await waitForText(page, "Fault tolerance", "None");
  await waitForText(page, "Events", election);
  await checkScreens(page, "node-down");
  await press(row(follower), "Remove");
  await page.getByRole("dialog").getByText(/1 of 2 voters.*no quorum/).waitFor();
  await confirm(page, "Cancel");
  await cluster.stop(follower);
  await waitForText(page, "Fault tolerance", "No quorum");
  await waitForText(page, "Leader", "None");
  assertMatch(await page.title(), /No leader/);
  await checkScreens(page, "no-quorum");
  await follow(page, "Keys");
  await page.getByRole("alert").waitFor();
  await cluster.startWithTokens(leader);
  await waitForText(page, "Keys", "large");
  await follow(page, "Overview");
  await waitForText(page, "Events", `Node ${leader} came back`);

  // Open the dialog first: a poll that overlaps the shutdown can report node 1 as down, which removes the button.
  await press(row(1), "Snapshot");
  await cluster.stop(1);
  await press(page.getByRole("dialog"), "Snapshot");
  await page.getByText("Outcome unknown").waitFor();
  await confirm(page, "Cancel");
  await page.getByRole("link", { name: "Open node 2" }).waitFor();
  await checkScreens(page, "disconnected");
});

browserTest(
  "the key browser creates, edits and deletes keys without overwriting other writes",
  async (browser) => {
    await using cluster = await ApiCluster.start();
    await using client = await connect({ servers: cluster.servers, token: "admin-token" });
    const page = await openDashboard(browser, cluster);
    page.on("dialog", (question) => question.accept());
    const dialog = page.getByRole("dialog");
    await signIn(page, "admin-token");
    await follow(page, "Keys");
    await waitForText(page, "Keys", "no keys");
    await checkScreens(page, "empty-database");

    const json = '{"id":12345678901234567890,"tags":["<b>",true],"limits":{}}';
    await press(page, "New key");
    await dialog.getByRole("textbox", { name: /^Key/ }).fill("shop/config");
    await dialog.locator("textarea").fill(json);
    await dialog.getByLabel("TTL").fill("3600");
    await confirm(page, "Save");
    await page.reload();
    assertMatch(await page.locator("pre").innerText(), /^{\n {2}"id": 12345678901234567890,\n.*\n {4}"<b>"/);
    await waitForText(page, "Selected key", `${(await client.get("shop/config"))?.version}`);
    await client.put("shop/orders/1", "chair");
    await waitForText(page, "Keys", /orders\/.*config TTL/);
    await checkScreens(page, "json-value");

    await press(page, "Edit");
    assertEquals(await dialog.locator("textarea").inputValue(), json);
    await dialog.locator("textarea").fill("mine");
    await client.put("shop/config", "theirs");
    await page.locator(".details").getByText("theirs").waitFor();
    await press(dialog, "Save");
    await dialog.getByRole("alert").getByText("the stored value is JSON").waitFor();
    await checkScreens(page, "invalid-json");
    await press(dialog, "Save anyway");
    await dialog.getByText("theirs").waitFor();
    await checkScreens(page, "edit-conflict");
    assertEquals((await client.get("shop/config"))?.text, "theirs");
    await confirm(page, "Overwrite");
    const saved = await client.get("shop/config");
    assertEquals([saved?.text, saved?.ttlMs], ["mine", undefined]); // the other writer removed the TTL

    await press(page, "New key");
    await dialog.getByRole("textbox", { name: /^Key/ }).fill("shop/config");
    await press(dialog, "Save");
    await dialog.getByText("mine").waitFor();
    await confirm(page, "Cancel");
    await press(page, "Delete");
    await client.put("shop/config", "newer");
    await press(dialog, "Delete");
    await dialog.getByText("newer").waitFor();
    await confirm(page, "Delete anyway");
    await waitForText(page, "Selected key", "does not exist");

    const tuples = client.database("default");
    await client.put(Uint8Array.of(0, 255), Uint8Array.of(0, 1, 254));
    await client.put("..", "line\r\n");
    await tuples.put(["users", 1n], "ada");
    await cluster.json("POST /v1/txn?db=default", {
      json: { writes: [{ set: ["date"], v8: "ff0f440000000000000000" }, { set: ["hits"], u64: "7" }] },
    });
    for (
      const [links, shown, read, screenshot] of [
        [["Plain keys", "00ff"], "00 01 fe", () => client.get(Uint8Array.of(0, 255)), "binary-key"],
        [[".."], "0d 0a", () => client.get("..")],
        [["default", "date"], "1970", () => tuples.get(["date"]), "deno-kv"],
        [["hits"], "counter", () => tuples.get(["hits"])],
        [["users", "bigint"], '"ada"', () => tuples.get(["users", 1n])],
      ] as const
    ) {
      for (const link of links) await follow(page, link);
      await waitForText(page, "Selected key", shown);
      if (screenshot) await checkScreens(page, screenshot);
      const before = await read();
      await press(page, "Edit");
      await confirm(page, "Save");
      const after = await read();
      assertEquals(
        [after?.value, after?.encoding, after?.version === before?.version],
        [before?.value, before?.encoding, false],
      );
    }

    for (const body of ["first", "second"]) await cluster.json("PUT /v1/kv/mode?db=etcd", { body });
    await follow(page, "Plain keys");
    await follow(page, "etcd");
    await follow(page, "mode");
    await cluster.json("DELETE /v1/kv/mode?db=etcd");
    await cluster.json("PUT /v1/kv/mode?db=etcd", { body: "third" });
    await waitForText(page, "Selected key", /History.*\d\d:\d\d:\d\d.*third.*deleted.*second.*first/);
    await checkScreens(page, "history");
    await follow(page, "first");
    await page.locator("pre").getByText("first").waitFor();
    assertEquals(await page.getByRole("button", { name: /Edit|Delete|New/ }).count(), 0);
    await press(page, "Restore this value");
    await confirm(page, "Restore");
    await waitForText(page, "Selected key", /History.*first.*third/);
    const etcd = client.database("etcd");
    await etcd.put("mode", "temporary", { ttlMs: 3_600_000 });
    await etcd.put("mode", "brief", { ttlMs: 1 });
    await etcd.put("mode", "last");
    for (const [text, label] of [["temporary", "Restore"], ["brief", "Restore without expiry"]] as const) {
      await follow(page, text);
      await press(page, "Restore this value");
      await confirm(page, label);
      const restored = await etcd.get("mode");
      assertEquals([restored?.text, restored?.expiresAt !== undefined], [text, text === "temporary"]);
    }

    await client.put(`${"/".repeat(2_000)}deep`, "x");
    await page.evaluate(`location.hash = "#/keys?prefix=${"/".repeat(2_000)}"`);
    await waitForText(page, "Keys", "deep");

    // More keys than one search request examines.
    await Promise.all(Array.from({ length: 10_500 }, (_, i) => client.put(`users/${10_000 + i}`, "x")));
    await follow(page, "Plain keys");
    await follow(page, "users/");
    await follow(page, "Next page");
    await waitForText(page, "Keys", "10199");
    await checkScreens(page, "large-database");
    await page.getByRole("searchbox").fill("20499");
    await page.keyboard.press("Enter");
    await waitForText(page, "Keys", "20499");
    await page.goBack();
    await waitForText(page, "Keys", "10199");
  },
);

browserTest(
  "the dashboard shows leases, locks, queues and keys as far as the token allows",
  async (browser) => {
    await using cluster = await ApiCluster.start();
    await using client = await connect({ servers: cluster.servers, token: "admin-token" });
    await client.put("shop/colour", "green");
    await client.put("bank/pin", "1234");
    await client.put("worker", "alive", { lease: await client.lease({ ttlMs: 600_000 }) });
    await client.queue("mail").enqueue("hello");
    await client.lock("nightly-report", { ttlMs: 600_000 });
    const waiter = client.lock("nightly-report", { ttlMs: 600_000, timeoutMs: 300_000 });
    waiter.catch(() => {}); // if a step fails, closing the client must not hide that error

    const page = await openDashboard(browser, cluster);
    await signIn(page, "admin-token");
    await follow(page, "Leases");
    await waitForText(page, "Leases", "admin");
    await checkScreens(page, "leases");
    await press(page.locator("tbody tr").first(), "Revoke");
    await confirm(page, "Revoke");
    await cluster.json("POST /v3/lease/grant", { json: { ID: "7587869753155790351", TTL: 600 } });
    await page.getByLabel("Lease id").fill("7587869753155790351");
    await press(page, "Find");
    await waitForText(page, "Leases", `Lease ${(7587869753155790351n).toString(16)}`);
    await page.locator("tbody tr").nth(1).waitFor({ state: "detached" });
    await checkScreens(page, "etcd-lease");
    assertEquals((await cluster.json("GET /v1/kv/worker")).code, "notFound");
    await follow(page, "Locks");
    await waitForText(page, "Locks", "nightly-report");
    await checkScreens(page, "locks");
    await press(page, "Force release");
    await confirm(page, "Force release");
    await waitForText(page, "Locks", (await waiter).fencingToken);
    await follow(page, "Queues");
    await page.getByRole("row", { name: "mail 1 0 0" }).waitFor();
    await waitForText(page, "Queues", "No worker is taking the ready jobs");
    await checkScreens(page, "queues");

    await press(page, "Sign out");
    assertEquals(await page.evaluate("sessionStorage.length"), 0);
    await signIn(page, "reader-token");
    await follow(page, "Overview");
    await waitForText(page, "Nodes", "Node 1");
    assertEquals(await page.getByRole("button").allInnerTexts(), ["Sign out"]);
    for (const link of ["Keys", "bank/", "pin"]) await follow(page, link);
    await waitForText(page, "Selected key", "1234");
    assertEquals(await page.getByRole("button").allInnerTexts(), ["Sign out", "Search"]);
    await checkScreens(page, "read-only-token");

    await press(page, "Sign out");
    await signIn(page, "shop-token");
    await page.locator(".details").getByRole("alert").waitFor();
    assertEquals(await page.getByText("1234").count(), 0);
    for (const link of ["Keys", "colour"]) await follow(page, link);
    await waitForText(page, "Selected key", "green");
    await client.put("shop/colour", "violet");
    await waitForText(page, "Selected key", "violet");
    await checkScreens(page, "scoped-token");
    await writeTokens(cluster.tokensFile, [
      ...TOKENS.filter(({ name }) => name !== "shop"),
      { name: "users", role: "write", token: "users-token", prefix: ["users"] },
      { name: "tuples", role: "write", token: "tuples-token", prefix: [] },
      { name: "monitor", role: "monitor", token: "monitor-token" },
    ]);
    await page.locator(".sign-in").getByRole("alert").waitFor();

    for (const name of ["users", "tuples"]) {
      await signIn(page, `${name}-token`);
      await follow(page, "default");
      await page.locator(".breadcrumbs").getByText("default").waitFor();
      await press(page, "New key");
      await page.getByRole("textbox", { name: /^Key/ }).fill(`users/${name}`);
      await page.locator("textarea").fill('{"age": 36}');
      await confirm(page, "Save");
      await page.locator(".items").getByText(name).waitFor();
      assertEquals((await client.database("default").get(["users", name]))?.data, { age: 36 });
      await press(page, "Sign out");
    }

    await signIn(page, "monitor-token");
    await page.getByText("monitoring only").waitFor();
    assertEquals(await page.getByRole("navigation", { name: "Views" }).count(), 0);
  },
);

browserTest("the editor neither rounds numbers nor loses writes unnoticed", async (browser) => {
  await using cluster = await ApiCluster.start();
  await using client = await connect({ servers: cluster.servers, token: "admin-token" });
  const tuples = client.database("default");
  const key = ["<img src=x>&#%"];
  await tuples.put(key, 1, { ttlMs: 3_600_000 });
  const page = await openDashboard(browser, cluster);
  page.on("dialog", (question) => question.accept());
  const dialog = page.getByRole("dialog");
  await signIn(page, "admin-token");
  for (const link of ["Keys", "default", ...key]) await follow(page, link);
  await waitForText(page, "Selected key", "Within");
  await page.clock.setFixedTime(Date.now() + 1_800_000);
  await press(page, "Edit");
  assert(Number(await dialog.getByLabel("TTL").inputValue()) <= 1_800);
  for (const number of ["9007199254740993", "1212161655204048896", "1e999"]) {
    await dialog.locator("textarea").fill(`{"id": ${number}}`);
    await press(dialog, "Save");
    await dialog.getByRole("alert").getByText(number).waitFor();
  }

  // A conflict is reported even if the dialog was closed in the meantime.
  const expiresAt = new Date(Date.now() + 3_600_000);
  await tuples.put(key, "expiring", { expiresAt });
  const closed = Promise.withResolvers<void>();
  await page.route(/v1\/kv\/.*as=json/, (route) => closed.promise.then(() => route.continue()));
  await dialog.locator("textarea").fill("2");
  await press(dialog, "Save");
  await confirm(page, "Close");
  closed.resolve();
  await page.getByRole("status").getByText("Conflict").waitFor();

  // The views also work when the node has no capacity for watches.
  await page.route(/v1\/watch/, (route) => route.fulfill({ status: 503 }));
  await page.reload();
  await press(page, "Edit");
  await tuples.delete(key);
  await page.locator(".details").getByText("does not exist").waitFor();
  await press(dialog, "Save");
  await dialog.getByRole("button", { name: "Overwrite" }).dispatchEvent("click", { detail: 2 });
  await dialog.locator("textarea").fill("3");
  await confirm(page, "Overwrite");
  const saved = await tuples.get(key);
  assertEquals([saved?.data, saved?.expiresAt], [3, expiresAt]);

  await press(page, "New key");
  await dialog.locator("textarea").fill("1");
  for (
    const [name, problem] of [
      ["docs/", "ends in a slash"],
      ["[1212161655204048896]", "would become"],
    ] as const
  ) {
    await dialog.getByRole("textbox", { name: /^Key/ }).fill(name);
    await press(dialog, "Save");
    await dialog.getByRole("alert").getByText(problem).waitFor();
  }

  // A plain key holds the text as it was typed.
  await dialog.getByLabel(/^Database/).fill("");
  await dialog.getByRole("textbox", { name: /^Key/ }).fill("user");
  await dialog.getByRole("combobox").selectOption("JSON");
  await dialog.locator("textarea").fill('{"id": 1212161655204048896}');
  await confirm(page, "Save");
  assertEquals((await client.get("user"))?.text, '{"id": 1212161655204048896}');
});

browserTest(
  "the overview warns about a full queue, and names it if the token may read it",
  async (browser) => {
    await using cluster = await ApiCluster.start(1, "[storage]\nquota_bytes = 2000000");
    await using client = await connect({ servers: cluster.servers, token: "admin-token", timeoutMs: 20_000 });
    for (let count = 0; count < 10; count++) await client.queue("bank").enqueue("x".repeat(100_000));
    const page = await openDashboard(browser, cluster);
    await signIn(page, "shop-token");
    await page.getByRole("heading", { name: /Healthy, but queue space is 8\d% full/ }).waitFor();
    assertEquals(await page.getByText("bank").count(), 0);
    await press(page, "Sign out");
    await signIn(page, "admin-token");
    await page.getByText("1 queue is full or nearly full").getByRole("link", { name: /^bank/ }).click();
    await page.getByText(/Size: 1.0 MB, 8\d% of 1.1 MB/).waitFor();
    await checkScreens(page, "full-queue");
  },
);

browserTest("a failed job is found with its error, retried and purged in the dashboard", async (browser) => {
  await using cluster = await ApiCluster.start();
  await using client = await connect({ servers: cluster.servers, token: "admin-token", timeoutMs: 20_000 });
  const bank = client.database("bank").queue();
  await bank.enqueue("hidden", { backoffScheduleMs: [] });
  void bank.listen(() => Promise.reject("expected"), { onError() {} });
  const mail = client.queue<{ to: string; text?: string; at?: Date }>("shop/mail");
  for (const to of ["ada", "bob", "eve"]) {
    await mail.enqueue({ to: `${to}@example.com` }, { backoffScheduleMs: [1] });
  }
  const long = { to: "soon@example.com", text: `${"Dear customer, ".repeat(500)}the end`, at: new Date(0) };
  const { id } = await mail.enqueue(long, { delayMs: 3_600_000 });
  await mail.enqueue({ to: "later@example.com" }, { delayMs: 3_600_000 });
  let send = (to: string): unknown =>
    Promise.reject(new Error(`550 <${to}>: the mail server rejected the sender`));
  void mail.listen(({ to }) => send(to), { onError() {} });

  const page = await openDashboard(browser, cluster);
  await signIn(page, "admin-token");
  await page.getByText("4 jobs have failed").getByRole("link", { name: "shop/mail (3)" }).waitFor();
  await page.getByRole("link", { name: "default in database bank (1)" }).waitFor();
  await checkScreens(page, "failed-jobs-notice");
  await press(page, "Sign out");
  await signIn(page, "shop-token");
  await follow(page, "Queues");
  await page.getByRole("row", { name: "shop/mail 0 2 0 3" }).waitFor();
  assertEquals(await page.getByText("bank").count(), 0);
  await follow(page, "shop/mail");
  await waitForText(page, "Queue shop/mail", "Error: 550 <ada@example.com>");
  await waitForText(page, "Queue shop/mail", "0 completed, 6 failed attempts");
  await page.locator("figure canvas").waitFor();
  assertEquals(await page.locator("pre:visible").count(), 0);
  await page.locator("td summary").first().press("Enter");
  assertMatch(await page.locator("pre:visible").innerText(), /\n +at /);
  const oldestFirst = await Array.fromAsync(mail.list("failed"), ({ id }) => id);
  assertEquals(await page.locator("tbody small.id").allInnerTexts(), oldestFirst.toReversed());
  await page.locator("tr", { hasText: "ada@" }).locator("th summary").click();
  await page.getByText('"to": "ada@example.com"').waitFor();
  await checkScreens(page, "failed-jobs");
  await press(page.locator("tr", { hasText: "eve@" }), "Delete");
  await confirm(page, "Delete");
  for (
    const [within, label, to] of [
      [page.locator("tr", { hasText: "bob@" }), "Retry", "bob"],
      [page, "Retry all", "ada"],
    ] as const
  ) {
    const sent = new Promise((resolve) => send = resolve);
    await press(within, label);
    await confirm(page, label);
    assertEquals(await sent, `${to}@example.com`);
  }
  await waitForText(page, "Queue shop/mail", "No failed jobs");
  await page.getByLabel("Job id").fill(id);
  await press(page, "Find");
  await waitForText(page, "Queue shop/mail", "This job is delayed");
  await page.locator("summary").click();
  await page.getByText('the end", at: 1970-01-01').waitFor();
  await checkScreens(page, "job-lookup");
  await press(page, "Run now");
  await confirm(page, "Run now");
  await waitForText(page, "Queue shop/mail", "completed, cancelled, dropped or unknown");
  await follow(page, "Back to the queue");
  await follow(page, "Delayed");
  await press(page, "Purge");
  await confirm(page, "Purge");
  await waitForText(page, "Queue shop/mail", "No delayed jobs");
  await visitOutcomes(page, client, cluster);
});

/** Goes from jobs to their outcomes and back, as the token that can read only the prefix "shop/". */
async function visitOutcomes(page: Page, client: Client, cluster: ApiCluster): Promise<void> {
  const outcome = (key: string) => ({ outcome: { key, ttlMs: 600_000 } });
  const open = (hash: string) => page.evaluate(`location.hash = "#/${hash}"`);
  const seeJob = (text: string | RegExp) => waitForText(page, "Queue shop/steps", text);
  const seeKey = (text: string) => waitForText(page, "Selected key", text);
  const listLinks = () => page.locator(".job a").allInnerTexts();
  const post = (action: string, json: object) =>
    cluster.json(`POST /v1/queues/shop%2Fsteps/${action}`, { json });
  const settle = async (action: string, json: object) =>
    post(action, { receipt: (await post("claim", {})).message.receipt, ...json });
  const steps = client.queue("shop/steps");
  const child = await steps.enqueue("child", outcome("shop/runs/1"));
  await client.queue("bank").enqueue("hidden", outcome("bank/runs/1"));
  await client.queue("bank").enqueue("hidden", outcome("shop/runs/2"));
  const after = { keys: ["shop/runs/1", "shop/runs/2", "bank/runs/1"], timeoutMs: 3_600_000 };
  const parent = await steps.enqueue("parent", { after, ...outcome("bank/runs/2") });

  await open(`queues?name=shop/steps&id=${parent.id}`);
  await seeJob("This job is delayed. It waits for 3 pending outcomes");
  assertEquals(await listLinks(), ["shop/runs/1", "shop/runs/2"]);
  await checkScreens(page, "waiting-job");
  await follow(page, "shop/runs/2");
  await seeKey('"bank"');
  assertEquals(await listLinks(), []);
  await page.goBack();
  await follow(page, "shop/runs/1");
  await seeKey(`This is the pending outcome of job ${child.id} of queue shop/steps.`);
  await checkScreens(page, "pending-outcome");
  await press(page, "Delete");
  await page.getByRole("dialog").getByText("not cancelled, but it will record nothing").waitFor();
  await confirm(page, "Cancel");
  await follow(page, `job ${child.id}`);
  await seeJob(/It waits for a worker.*Outcome key\s*shop\/runs\/1\s*Lapsed claims\s*0/);
  await settle("acknowledge", { result: { total: 42 } });
  await seeJob(/with the outcome completed.*"total": 42/s);
  await checkScreens(page, "ended-job");
  await follow(page, "shop/runs/1");
  await seeKey('"total": 42');
  assertEquals(await listLinks(), []);

  const failed = await steps.enqueue("first", outcome("shop/runs/3"));
  await settle("fail", { retry: false });
  await open("keys?prefix=shop/runs/&key=shop/runs/3");
  await follow(page, `job ${failed.id}`);
  await seeJob("This job is failed");
  const reading = page.waitForResponse(/v1\/kv\//);
  await press(page, "Retry");
  await (await reading).finished();
  await assertAccessible(page, "retry");
  assertEquals(await page.getByText("No result will be recorded").count(), 0);
  const second = await steps.enqueue("second", outcome("shop/runs/3"));
  await page.getByRole("dialog").getByText(`job ${second.id} has taken it`).waitFor();
  await checkScreens(page, "retry-without-outcome");
  await client.delete("shop/runs/3");
  await page.getByRole("dialog").getByText(/No result will be recorded.*deleted/).waitFor();
  await confirm(page, "Cancel");
  await steps.enqueue("third", outcome("shop/runs/3"));
  await press(page, "Delete");
  await page.getByRole("dialog").getByText("stays failed").waitFor();
  await confirm(page, "Delete");
  // The key has another job's outcome.
  await seeJob("Not found");

  // In a database, the links have tuples. This job hands its key on.
  await press(page, "Sign out");
  await signIn(page, "admin-token");
  const bank = client.database("bank");
  const first = await bank.queue("steps").enqueue("first", { outcome: { key: ["runs", 7], ttlMs: 600_000 } });
  await open(`queues?db=bank&name=steps&id=${first.id}`);
  await follow(page, '["runs",7]');
  await follow(page, `job ${first.id}`);
  await page.getByText("This job is ready").waitFor();
  const stop = new AbortController();
  await bank.queue("steps").listen(async (_, job) => {
    await bank.atomic().enqueue("next", "second", { outcome: { key: ["runs", 7], ttlMs: 600_000 } }).complete(
      job,
    ).commit();
    stop.abort();
  }, { signal: stop.signal });
  await waitForText(page, "Queue steps in database bank", /A later job has its outcome key.*of queue next/);
}

browserTest(
  "a queue is paused and configured, and a blocked group found and purged, in the dashboard",
  async (browser) => {
    await using cluster = await ApiCluster.start();
    await using client = await connect({ servers: cluster.servers, token: "admin-token", timeoutMs: 20_000 });
    const orders = client.queue("orders");
    const group = "<b>a&b/c</b>";
    for (const order of [1, 2, 3]) {
      await orders.enqueue({ order }, { group, priority: 5, backoffScheduleMs: [] });
    }
    await orders.configure({ failedRetentionMs: 1_000_000 });
    void orders.listen(() => Promise.reject("expected"), { onError() {} });

    const page = await openDashboard(browser, cluster);
    await signIn(page, "admin-token");
    await follow(page, "orders (1)");
    await waitForText(page, "Queue orders", "2 jobs behind their group, 1 blocked group");
    await press(page, "Pause");
    await confirm(page, "Pause");
    await waitForText(page, "Queue orders", "Held back: paused");
    await orders.enqueue({ order: 4 }, { group: "other" });
    await press(page, "Configure");
    await page.getByLabel("Concurrency", { exact: true }).first().fill("7");
    await page.getByLabel("Starts per window").first().fill("100");
    await page.getByLabel("Window in seconds").first().fill("1");
    await checkScreens(page, "queue-settings");
    await confirm(page, "Configure");
    await waitForText(page, "Queue orders", "Concurrency: 7");
    assertEquals(await orders.settings(), {
      tenantConcurrency: null,
      tenantRateLimit: null,
      tenantMaxJobs: null,
      concurrency: 7,
      groupConcurrency: 1,
      rateLimit: { max: 100, windowMs: 1_000 },
      failedRetentionMs: 1_000_000,
      isPaused: true,
    });
    await follow(page, "Groups");
    await page.getByRole("row", { name: `${group} 2 0 0 1 Yes` }).waitFor();
    await checkScreens(page, "queue-groups");
    await follow(page, "2");
    await waitForText(page, "Queue orders", "order: 3");
    await checkScreens(page, "queue-group");
    await press(page, "Purge");
    await confirm(page, "Purge");
    await waitForText(page, "Queue orders", "No ready jobs");
    assertEquals((await orders.stats()).ready, 1);
  },
);

browserTest(
  "a queue named .. opens, wraps a job's error, and updates right after an action",
  async (browser) => {
    await using cluster = await ApiCluster.start();
    await using client = await connect({ servers: cluster.servers, token: "admin-token", timeoutMs: 20_000 });
    const queue = client.queue("..");
    await queue.enqueue("job", { backoffScheduleMs: [] });
    void queue.listen(() => Promise.reject(new Error("too long ".repeat(40))), { onError() {} });
    await eventually("a failed job", WAIT_TIMEOUT_MS, async () => (await queue.stats()).failed === 1);
    const page = await openDashboard(browser, cluster);
    // The queue is polled every 2 s. Without that timer, only the action can update the list.
    await page.evaluate(
      "{ const set = setTimeout; setTimeout = (run, ms, ...args) => ms !== 2000 && set(run, ms, ...args); }",
    );
    await signIn(page, "admin-token");
    await follow(page, ".. (1)");
    await page.locator("td summary").click();
    assertEquals(await page.locator("td pre").evaluate((error) => error.scrollWidth - error.clientWidth), 0);
    await checkScreens(page, "long-error");
    await press(page, "Delete");
    await confirm(page, "Delete");
    await waitForText(page, "Queue ..", "No failed jobs");
  },
);
