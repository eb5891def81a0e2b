/** In a tenant's incident, the dashboard leads to the right tenant and the true cause, and loses no change. */
import { assert, assertEquals } from "@std/assert";
import type { Page } from "playwright-core";
import { MAX_GROUP_BYTES, MAX_QUEUE_DELAY_MS } from "../../../packraft/mod.ts";
import { connect, type Queue } from "../../../src/client/mod.ts";
import { ApiCluster } from "../../support/api/api_cluster.ts";
import { eventually, WAIT_TIMEOUT_MS } from "../../support/waiting.ts";
import { browserTest, checkScreens } from "./browser.ts";
import {
  confirm,
  follow,
  loseNextResponse,
  openDashboard,
  press,
  signIn,
  waitForText,
} from "./dashboard_page.ts";

/** Registers a test that is signed in as admin. `open` shows the queue "hooks" with more parameters. */
function queueTest(
  name: string,
  run: (
    page: Page,
    queue: Queue,
    open: (query: string) => Promise<unknown>,
    cluster: ApiCluster,
  ) => Promise<void>,
): void {
  browserTest(name, async (browser) => {
    await using cluster = await ApiCluster.start();
    await using client = await connect({ servers: cluster.servers, token: "admin-token", timeoutMs: 20_000 });
    const page = await openDashboard(browser, cluster);
    await signIn(page, "admin-token");
    const open = (query: string) => page.evaluate(`location.hash = "#/queues?name=hooks&${query}"`);
    await run(page, client.queue("hooks"), open, cluster);
  });
}

const see = (page: Page, text: string | RegExp) => waitForText(page, "Queue hooks", text);
const claim = (cluster: ApiCluster) =>
  cluster.json("POST /v1/queues/hooks/claim", { json: { ttl_ms: 3_600_000 } });

queueTest(
  "editing a job loses neither the draft nor another's change",
  async (page, queue, open, cluster) => {
    const dialog = page.getByRole("dialog");
    const editor = dialog.getByRole("textbox");
    for (const [state, delayMs] of [["delayed", 3_600_000], ["ready", 0]] as const) {
      const { id } = await queue.enqueue("original", { delayMs });
      await open(`state=${state}`);
      await page.getByRole("link", { name: id }).waitFor();
      await press(page, "Edit");
      await editor.fill('"edited"');
      await confirm(page, "Save");
      const job = await queue.get(id);
      assertEquals([job?.state, job?.message], [state, "edited"]);
    }
    await press(page, "Edit");
    await claim(cluster);
    await editor.fill('"too late"');
    await press(dialog, "Save");
    await dialog.getByText("a worker is running the job").waitFor();
    page.once("dialog", (question) => question.accept());
    await confirm(page, "Cancel");
    await open("state=claimed");
    await page.locator(".payload", { hasText: "edited" }).waitFor();
    assertEquals(await page.locator("tbody").getByRole("button").allInnerTexts(), ["Delete"]);

    const { id } = await queue.enqueue("original", { backoffScheduleMs: [] });
    void queue.listen(() => Promise.reject("expected"), { onError() {} });
    await eventually("a failed job", WAIT_TIMEOUT_MS, async () => (await queue.stats()).failed === 1);
    const read = async () => (await queue.get(id))?.message;
    await open("state=failed");
    await press(page, "Edit");
    await editor.fill('"mine"');
    // The other change commits while the save is on its way.
    await page.route(/update/, (route) => queue.update(id, "theirs").then(() => route.continue()), {
      times: 1,
    });
    await press(dialog, "Save");
    await dialog.getByRole("alert").getByText('"theirs"').waitFor();
    assertEquals([await read(), await editor.inputValue()], ["theirs", '"mine"']);
    await checkScreens(page, "job-conflict");
    await queue.update(id, new Date(0));
    await press(dialog, "Overwrite");
    await dialog.getByRole("alert").getByText("1970").waitFor();
    await confirm(page, "Overwrite");
    assertEquals(await read(), "mine");

    for (const [lost, next] of [["first", "first"], ["second", "third"]]) {
      await press(page, "Edit");
      await editor.fill(`"${lost}"`);
      await loseNextResponse(page, "POST");
      await press(dialog, "Save");
      await dialog.getByText("Outcome unknown").waitFor();
      await editor.fill(`"${next}"`);
      await confirm(page, "Save");
      assertEquals(await read(), next);
    }

    await press(page, "Edit");
    await queue.cancel(id);
    await press(dialog, "Save");
    await dialog.getByText("completed, cancelled or dropped").waitFor();
  },
);

queueTest("the page names the true reason why jobs wait", async (page, queue, open, cluster) => {
  for (const job of [1, 2]) await queue.enqueue(job, { tenant: "acme", group: "g" });
  await queue.enqueue(3, { tenant: "globex" });
  await queue.tenant("empty").pause();
  await open("state=ready");
  await see(page, "No worker is taking the ready jobs");
  await see(page, "Held back: 1 paused tenant.");
  await checkScreens(page, "no-worker");
  await queue.tenant("globex").pause();
  await open("state=ready&tenant=globex");
  await see(page, "Held back: paused.");
  assertEquals(await page.getByText("No worker").count(), 0);

  await queue.configure({ concurrency: 1 });
  await claim(cluster);
  await open("state=ready&tenant=acme");
  await see(page, "Held back: the whole queue is at its limit, 1 job behind its group.");
  await queue.pause({ forMs: 3_600_000 });
  await see(page, /Held back: the whole queue is paused until .*\d:\d\d/);
  await checkScreens(page, "tenant-of-paused-queue");
  await page.locator(".id a").last().press("Enter");
  await see(
    page,
    /This job is ready. It waits because its queue is paused for a time. The pause ends at .*\d:\d\d/,
  );
});

queueTest("the largest and the paused tenants are listed, and a mistyped one is not mistaken", async (
  page,
  queue,
  open,
  cluster,
) => {
  const enqueue = (tenant: string, count: number, delayMs = 0) =>
    Promise.all(Array.from({ length: count }, () => queue.enqueue("job", { tenant, delayMs })));
  await queue.configure({ tenantConcurrency: 1 });
  for (let at = 0; at < 25; at++) await enqueue(`throttled-${at}`, 3);
  for (let at = 0; at < 25; at++) await claim(cluster);
  await enqueue("acme-corp", 10, 3_600_000);
  await enqueue("acme-corp", 1);
  await claim(cluster);
  await enqueue("quiet", 1);
  await queue.tenant("small").pause();
  await open("state=tenants");
  const names = page.locator("tbody th");
  await names.getByText("small").waitFor();
  assertEquals([await names.first().innerText(), await names.getByText("quiet").count()], ["acme-corp", 0]);
  await checkScreens(page, "many-tenants");
  await follow(page, "Show more");
  await names.getByText("quiet").waitFor();
  await follow(page, "acme-corp");
  await page.locator("[aria-current=page]", { hasText: "Delayed 10" }).waitFor();

  const find = async (name: string) => {
    await open("state=tenants");
    await page.getByLabel("Tenant name").fill(name);
    await press(page, "Find");
    await page.getByText("Only tenant").waitFor();
  };
  await find("acme-corp");
  await page.locator("[aria-current=page]", { hasText: "Delayed 10" }).waitFor();
  await queue.tenant("limited").configure({ maxJobs: 5 });
  await find("limited");
  await see(page, "At most 5 jobs");
  assertEquals(await page.getByText("has no jobs").count(), 0);
  await find("ACME-CORP");
  await see(page, 'Did you mean "acme-corp"?');
  await find("acme-corp ");
  const warning = 'Tenant "acme-corp " has no jobs or settings. Did you mean "acme-corp"?';
  await see(page, warning);
  await checkScreens(page, "unknown-tenant");
  await press(page, "Pause");
  await page.getByRole("dialog").getByText(warning).waitFor();
  await checkScreens(page, "pause-unknown-tenant");
  await page.getByRole("dialog").getByRole("link").press("Enter");
  await see(page, "Delayed 10");
  assertEquals(await page.locator("dialog").count(), 0);

  await find("acme-corp ");
  await press(page, "Pause");
  await confirm(page, "Pause");
  await see(page, "Held back: paused.");
  await see(page, warning);
});

queueTest("a queue and a tenant are paused for a while, or until resumed", async (page, queue, open) => {
  const maxMinutes = MAX_QUEUE_DELAY_MS / 60_000;
  await queue.enqueue("job", { tenant: "acme" });
  for (const [query, jobs] of [["tenant=acme", queue.tenant("acme")], ["", queue]] as const) {
    await open(query);
    await page.getByText("Only tenant").waitFor({ state: query ? "visible" : "detached" });
    /** Asserts that the pause then has `leftMinutes` to go, and that the page says when it ends. */
    const pause = async (label: string, minutes: number | undefined, leftMinutes: number | undefined) => {
      await press(page, label);
      await page.getByLabel("Duration in minutes").fill(`${minutes ?? ""}`);
      await confirm(page, label);
      const { isPaused, pausedUntil } = await jobs.stats();
      assert(isPaused);
      const left = pausedUntil && (pausedUntil.getTime() - Date.now()) / 60_000;
      assert(leftMinutes ? Math.abs(left! - leftMinutes) < 5 : left === undefined, `${left}`);
      const end = leftMinutes === maxMinutes
        ? `.*${pausedUntil?.getFullYear()}`
        : leftMinutes
        ? "\\d"
        : "it is resumed";
      await page.getByRole("status").getByText(new RegExp(`^The \\w+ is paused until ${end}`)).waitFor();
    };
    await pause("Pause", 90.5, 90.5);
    await checkScreens(page, `timed-pause-${query ? "tenant" : "queue"}`);
    await pause("Extend pause", maxMinutes, maxMinutes);
    await pause("Extend pause", 1, maxMinutes);
    await pause("Extend pause", undefined, undefined);
    await page.getByRole("button", { name: "Extend pause" }).waitFor({ state: "detached" });
    await press(page, "Resume");
    await confirm(page, "Resume");
    assertEquals((await jobs.stats()).isPaused, false);
  }
});

queueTest("the longest names widen no view of a queue", async (page, queue, open) => {
  const name = "w".repeat(MAX_GROUP_BYTES);
  await queue.enqueue("job", { tenant: name, group: name });
  for (
    const [screen, query, text] of [
      ["groups", "state=groups", "Blocked"],
      ["tenants", "state=tenants", "Held back"],
      ["group", `state=ready&tenant=${name}&group=${name}`, "Attempts"],
      ["unknown", `state=ready&tenant=${name.slice(1)}`, "Did you mean"],
    ] as const
  ) {
    await open(query);
    await see(page, text);
    await checkScreens(page, `longest-names-${screen}`);
  }
});
