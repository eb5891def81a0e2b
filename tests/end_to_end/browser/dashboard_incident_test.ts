/** During an incident, the dashboard says exactly what is wrong, what to do, and what an action will cause. */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { MAX_QUEUE_DELAY_MS } from "../../../packraft/mod.ts";
import { MAX_FAILED_RETENTION_MS, MAX_QUEUE_LIMIT } from "../../../src/calls/mod.ts";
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
    await page.getByText("Failed messages block 2 groups").waitFor();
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
      "Concurrency per group": MAX_QUEUE_LIMIT,
      "Window in seconds": MAX_QUEUE_DELAY_MS / 1_000,
      "Days to keep": MAX_FAILED_RETENTION_MS / DAY_MS,
    })
  ) {
    await page.getByLabel(label).fill(`${max + 1}`);
    assertEquals(await page.locator("dialog input:invalid").count(), 1, label);
    await page.getByLabel(label).fill(`${max}`);
  }
  await confirm(page, "Configure");
  assertEquals((await queue.settings()).failedRetentionMs, MAX_FAILED_RETENTION_MS);
});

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
