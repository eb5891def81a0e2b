/** During an incident, the dashboard says exactly what is wrong, what to do, and what an action will cause. */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { MAX_QUEUE_DELAY_MS } from "../../../packraft/mod.ts";
import { QUEUE_SETTINGS } from "../../../src/calls/mod.ts";
import { clusterAdvice, nodeAdvice } from "../../../src/cli/hints.ts";
import { connect } from "../../../src/client/mod.ts";
import { ApiCluster } from "../../support/api/api_cluster.ts";
import { HttpCluster } from "../../support/api/http_node.ts";
import { eventually, WAIT_TIMEOUT_MS } from "../../support/waiting.ts";
import { browserTest, checkScreens, isInView, saveScreenshot } from "./browser.ts";
import { confirm, follow, openDashboard, press, signIn, waitForText } from "./dashboard_page.ts";

const DAY_MS = 86_400_000;

browserTest(
  "blocked groups with long names are announced, legible and deleted knowingly",
  async (browser) => {
    await using cluster = await ApiCluster.start();
    await using client = await connect({ servers: cluster.servers, token: "admin-token", timeoutMs: 20_000 });
    const queue = client.database("bank").queue();
    const tenant = "tenant-0b9c6f0e-7a53-4c0e-9d52-3f1f6c1f8a77";
    for (const group of [tenant, `https://example.com/hooks/${"0123456789".repeat(12)}`]) {
      for (const step of [1, 2]) await queue.enqueue({ step }, { group, priority: 5, backoffScheduleMs: [] });
    }
    void queue.listen(() => Promise.reject(new Error("the webhook responded with 503")), { onError() {} });
    await eventually("failed jobs", WAIT_TIMEOUT_MS, async () => (await queue.stats()).failed === 2);
    await queue.pause();

    const page = await openDashboard(browser, cluster);
    await signIn(page, "admin-token");
    await page.getByText("Failed jobs block 2 groups").waitFor();
    await checkScreens(page, "blocked-groups-notice");
    await follow(page, "2 in queue default in database bank");
    await waitForText(page, "Queue default in database bank", /Held back: paused.*Blocked/);
    await checkScreens(page, "paused-groups");
    await follow(page, "Failed 2");
    const row = page.locator("tr", { hasText: tenant });
    await row.locator("td summary").click();
    await checkScreens(page, "long-groups");
    await page.setViewportSize({ width: 1024, height: 800 });
    await saveScreenshot(page, "long-groups-tablet");
    assertEquals(await page.evaluate("document.documentElement.scrollWidth - innerWidth"), 0);
    const errorWidth = await row.locator("td pre").evaluate((error) => error.clientWidth);
    assert(errorWidth >= 200, `${errorWidth}`);

    const readDialog = async (label: string, within = page.locator("main")) => {
      await press(within, label);
      const text = await page.getByRole("dialog").innerText();
      assertMatch(text, /queue default in database bank/);
      if (label === "Delete") await checkScreens(page, "delete-blocking-job");
      await confirm(page, "Cancel");
      return text;
    };
    for (const label of ["Resume", "Configure", "Retry all"]) await readDialog(label);
    await readDialog("Retry", row);
    assertMatch(await readDialog("Delete", row), new RegExp(`next job of group ${tenant} will start`));
    assertMatch(await readDialog("Purge"), /next job of each blocked group will start/);
    await follow(page, tenant);
    await page.getByText("Only group").waitFor();
    assertMatch(await readDialog("Purge"), /will start/);
    await queue.configure({ groupConcurrency: 2 });
    await page.getByText("2 per group").waitFor();
    assert(!(await readDialog("Purge")).includes("will start"));
  },
);

browserTest("a queue's settings are shown exactly, and limited in the form's units", async (browser) => {
  await using cluster = await ApiCluster.start();
  await using client = await connect({ servers: cluster.servers, token: "admin-token", timeoutMs: 20_000 });
  const queue = client.queue("mail");
  const page = await openDashboard(browser, cluster);
  await signIn(page, "admin-token");
  await page.evaluate(`location.hash = "#/queues?name=mail"`);
  for (
    const [windowMs, failedRetentionMs, text] of [
      [90_000, 2.5 * DAY_MS, /100 in 90 s\..*after 2\.5 days/],
      [5_400_000, DAY_MS + 3_600_000, /100 in 90 min\..*after 25 h/],
      [1_250, 500, /100 in 1\.25 s\..*after 500 ms/],
    ] as const
  ) {
    await queue.configure({ rateLimit: { max: 100, windowMs }, failedRetentionMs });
    await waitForText(page, "Queue mail", text);
  }

  await press(page, "Configure");
  assertEquals(await page.locator("dialog input:invalid").count(), 0);
  for (
    const [label, max] of Object.entries({
      "Concurrency per group": QUEUE_SETTINGS.groupConcurrency.max,
      "Window in seconds": MAX_QUEUE_DELAY_MS / 1_000,
      "Days to keep": QUEUE_SETTINGS.failedRetentionMs.max / DAY_MS,
    })
  ) {
    await page.getByLabel(label).first().fill(`${max + 1}`);
    assertEquals(await page.locator("dialog input:invalid").count(), 1, label);
    await page.getByLabel(label).first().fill(`${max}`);
  }
  await confirm(page, "Configure");
  assertEquals((await queue.settings()).failedRetentionMs, QUEUE_SETTINGS.failedRetentionMs.max);
});

browserTest(
  "a tenant is found, resumed, limited, repaired and purged, and no other changes",
  async (browser) => {
    await using cluster = await ApiCluster.start();
    await using client = await connect({ servers: cluster.servers, token: "admin-token", timeoutMs: 20_000 });
    const hooks = client.queue("hooks");
    const name = "<b>a&c/me</b>";
    const [acme, globex] = [hooks.tenant(name), hooks.tenant("globex")];
    const options = { group: "orders", backoffScheduleMs: [] };
    const { id } = await hooks.enqueue({ url: "htp://acme" }, { ...options, tenant: name });
    await hooks.enqueue({ at: new Date(0) }, { ...options, tenant: "globex" });
    const stop = new AbortController();
    const listening = hooks.listen(() => Promise.reject("bad URL"), { signal: stop.signal, onError() {} });
    await eventually("failed jobs", WAIT_TIMEOUT_MS, async () => (await hooks.stats()).failed === 2);
    stop.abort();
    await listening;
    for (const tenant of [name, "globex", undefined]) await hooks.enqueue("next", { ...options, tenant });
    await acme.pause({ forMs: 3_600_000 });

    const page = await openDashboard(browser, cluster);
    await signIn(page, "admin-token");
    await page.getByText("1 queue has paused or full tenants").getByRole("link").press("Enter");
    const row = (text: string) => page.locator("tr", { hasText: text });
    await row(name).getByText(/paused until .*\d:\d\d.*1 blocked group/).waitFor();
    await press(page, "Configure");
    const perTenant = page.getByRole("group", { name: "For each tenant" });
    await perTenant.getByLabel("Most jobs").fill("2");
    await perTenant.getByLabel("Starts per window").fill("5");
    await press(page.getByRole("dialog"), "Configure");
    await page.getByRole("alert").getByText("rate limit for each tenant needs both").waitFor();
    await perTenant.getByLabel("Window in seconds").fill("60");
    await checkScreens(page, "tenant-settings");
    await confirm(page, "Configure");
    await waitForText(page, "Queue hooks", "Each tenant: rate limit 5 in 1 min, at most 2 jobs.");
    await row("globex").getByText("full").waitFor();
    await checkScreens(page, "tenants");
    for (const width of [700, 800, 900, 1024]) {
      await page.setViewportSize({ width, height: 800 });
      assertEquals(await page.evaluate("document.documentElement.scrollWidth - innerWidth"), 0, `${width}`);
    }
    await press(row(name), "Resume");
    await confirm(page, "Resume");
    await press(row("globex"), "Pause");
    await confirm(page, "Pause");
    const pauses = [hooks, acme, globex].map(async (jobs) => (await jobs.stats()).isPaused);
    assertEquals(await Promise.all(pauses), [false, false, true]);

    await follow(page, "Failed 2");
    await press(row("globex"), "Edit");
    await page.getByText("not exact as JSON").waitFor();
    await follow(page, name);
    await page.getByText("Only tenant").waitFor();
    await page.getByRole("link", { name: "Failed 1" }).waitFor();
    await checkScreens(page, "tenant");
    await page.locator(".payload summary").press("Enter");
    await press(page, "Edit");
    await page.getByRole("textbox", { name: "JSON" }).fill('{"url": "https://acme"}');
    await checkScreens(page, "edit-job");
    await confirm(page, "Save");
    await page.locator(".payload pre", { hasText: "https://acme" }).waitFor();
    await press(page, "Retry all");
    await confirm(page, "Retry all");
    assertEquals(
      [(await hooks.get(id))?.message, (await hooks.stats()).failed],
      [{ url: "https://acme" }, 1],
    );
    await press(page, "Configure");
    await page.getByLabel("Concurrency").fill("3");
    await page.getByLabel("Window in seconds").clear();
    await press(page.getByRole("dialog"), "Configure");
    await page.getByRole("alert").getByText("fill in or clear both").waitFor();
    await checkScreens(page, "half-a-rate-limit");
    await page.getByLabel("Window in seconds").fill("30");
    await confirm(page, "Configure");
    assertEquals((await acme.settings()).rateLimit, { max: 5, windowMs: 30_000 });
    await waitForText(page, "Queue hooks", "Rate limit: 5 in 30 s");
    await press(page, "Configure");
    for (const label of ["Starts per window", "Window in seconds"]) await page.getByLabel(label).clear();
    await confirm(page, "Configure");
    assertEquals((await acme.settings()).rateLimit, { max: 5, windowMs: 60_000 });
    assertEquals([(await acme.settings()).concurrency, (await hooks.settings()).concurrency], [3, null]);

    await hooks.pause();
    await follow(page, "Groups");
    await page.getByRole("link", { name: "Groups" }).and(page.locator("[aria-current=page]")).waitFor();
    await page.getByText("Held back: the whole queue is paused").waitFor();
    await follow(page, "Show all");
    await row("globex").waitFor();
    await checkScreens(page, "tenant-groups");
    await row(name).getByRole("link", { name: "orders" }).press("Enter");
    await page.getByText("Only group").waitFor();
    await press(page, "Purge");
    await confirm(page, "Purge");
    assertEquals((await hooks.groups()).map(({ tenant }) => tenant), ["globex", undefined]);
    await page.evaluate(`location.hash = "#/queues?name=hooks&state=tenants"`);
    await press(row("globex"), "Purge");
    assertMatch(
      await page.getByRole("dialog").innerText(),
      /Delete 2 jobs of tenant globex of queue hooks/,
    );
    await confirm(page, "Purge");
    assertEquals((await hooks.groups()).map(({ tenant }) => tenant), [undefined]);
    await page.getByLabel("Tenant name").fill("unlisted");
    await press(page, "Find");
    await page.getByText("Only tenant unlisted").waitFor();
  },
);

browserTest("a cluster that waits for bootstrap shows the command under the headline", async (browser) => {
  await using cluster = new HttpCluster(3, 'bootstrap = "manual"');
  await cluster.startAll({ advise: nodeAdvice, adviseOnCluster: clusterAdvice });
  const page = await openDashboard(browser, cluster);
  await page.setViewportSize({ width: 375, height: 667 });
  await page.getByRole("heading", { level: 1, name: "Waiting for an operator" }).waitFor();
  assert(await isInView(page.locator(".summary").getByText("run drafty bootstrap")));
  await waitForText(page, "Events", "if it is new: run drafty bootstrap.");
  assertEquals(await page.locator("main").getByRole("button").allInnerTexts(), []);
  await checkScreens(page, "awaiting-bootstrap");
  await follow(page, "Keys");
  await checkScreens(page, "keys-without-leader");
  await follow(page, "See why");
  await waitForText(page, "Summary", "run drafty bootstrap");
});
