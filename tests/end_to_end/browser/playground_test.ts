/** Drives `drafty playground` as a new user would. `tests/sim/playground` checks the content of every lesson. */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import type { Page } from "playwright-core";
import { findMutant } from "../../../sim/mutants/mod.ts";
import { BUGS } from "../../../sim/playground/bugs.ts";
import { TOUR } from "../../../sim/playground/tour.ts";
import { findScenario, runScenario } from "../../../sim/scenarios/mod.ts";
import { serveFile } from "../../../src/api/web/mod.ts";
import { PERMISSIONS } from "../../../tools/permissions.ts";
import { startPlayground } from "../../../tools/playground_server.ts";
import { assertAccessible, browserTest, openPage, saveScreenshot } from "./browser.ts";
import { testOnProcesses } from "../../support/registration.ts";
import { eventually } from "../../support/waiting.ts";

async function checkScreens(page: Page, name: string): Promise<void> {
  for (const [width, colorScheme] of [[375, "dark"], [1280, "light"]] as const) {
    await page.setViewportSize({ width, height: 900 });
    await page.emulateMedia({ colorScheme });
    await assertAccessible(page, `${name}, ${colorScheme}`);
    assertEquals(await page.evaluate("document.documentElement.scrollWidth - innerWidth"), 0, name);
    await saveScreenshot(page, `playground-${name}-${colorScheme}`);
  }
}

testOnProcesses("the playground prints an address that works when it listens on all interfaces", async () => {
  await using server = await startPlayground("--bind", "0.0.0.0");
  assertEquals(new URL(server.url).hostname, "localhost");
});

browserTest(
  "a user partitions the cluster, switches on a bug and steps back to its cause",
  async (browser) => {
    await using server = await startPlayground("--bug", "votes-twice");
    const { origin } = new URL(server.url);
    const page = await openPage(browser, {
      reducedMotion: "no-preference",
      permissions: ["clipboard-read", "clipboard-write"],
    });
    const problems: string[] = [];
    page.on("request", (request) => request.url().startsWith(origin) || problems.push(request.url()));
    page.on("console", (message) => message.type() === "error" && problems.push(message.text()));
    const press = (name: string | RegExp) =>
      page.getByRole("button", { name, exact: true }).first().press("Enter");
    const see = (panel: string, text: string) => page.locator(panel, { hasText: text }).first().waitFor();
    const read = () => page.locator(".logs, .step, .clock").allTextContents();
    const stepUntil = async (message: { count(): Promise<number> }) => {
      for (let steps = 0; steps < 20 && await message.count() === 0; steps++) {
        const previous = `${await read()}`;
        await page.keyboard.press("ArrowRight");
        await eventually("the next step", 30_000, async () => `${await read()}` !== previous);
      }
    };

    // Only the sandbox plays by itself.
    await page.goto(`${origin}/#lesson=sandbox`);
    await page.locator(".playback").getByRole("button", { name: "Pause" }).waitFor();
    for (
      const [link, title] of [["scenario=figure-8", "figure-8"], ["bug=votes-twice", "one-vote"]] as const
    ) {
      await page.goto(`${origin}/#${link}`);
      await see("h1", title);
      assertEquals(await page.locator(".playback").getByRole("button", { name: "Pause" }).count(), 0, link);
    }
    await page.goto("about:blank");

    // The printed link opens the simulator's run at its failure.
    await page.goto(server.url);
    await see(".alarm", "One vote per term is violated");
    const scenario = findScenario("one-vote");
    const mutant = findMutant("votes-twice");
    assert(scenario && mutant);
    assertStringIncludes(
      await page.locator(".caption").innerText(),
      runScenario(scenario, 1, { mutant }).traceHash,
    );

    await page.emulateMedia({ reducedMotion: "reduce" });
    await page.goto(`${origin}/#t=1000`);
    await see("h1", "Sandbox");
    await press("Isolate the leader");
    await see(".caption", "Node 1 is cut off");
    await press("Put");
    await see(".operations", "put x=1 → pending");
    await page.getByLabel("Timeline").fill("1300");
    await see("tr.leader .uncommitted", "x=1");
    await see(".caption", "cannot commit");

    await press("All controls");
    await page.keyboard.press("ArrowRight");
    const before = await read();
    await page.keyboard.press("ArrowRight");
    assert(`${await read()}` !== `${before}`);
    await page.keyboard.press("ArrowLeft");
    assertEquals(await read(), before);

    await press("Copy link");
    await see(".playback", "Copied");
    const link = await page.evaluate<string>("navigator.clipboard.readText()");
    await page.goto("about:blank");
    await page.goto(link);
    await press("All controls");
    assertEquals(await read(), before);

    await stepUntil(page.getByRole("button", { name: /^AppendEntries 1/ }));
    await press(/^AppendEntries 1/);
    assertEquals(await page.locator(".inspector dt").allTextContents(), [
      "term",
      "leaderId",
      "prevLogIndex",
      "prevLogTerm",
      "entries",
      "leaderCommit",
    ]);
    await checkScreens(page, "partition");
    await page.keyboard.press("Escape");

    await page.getByLabel("Bug", { exact: true }).selectOption("commits-on-one");
    await press("Put");
    await page.getByLabel("Speed").selectOption("1");
    await press("Play");
    await see(".alarm", "Commit on a majority is violated");
    for (
      const [label, panel, text] of [
        ["Heal", ".events", "all links are restored"],
        ["Slow", ".link.slow", ""],
        ["Slow disk", ".slow-disk", "slow disk"],
        ["Cut", ".link.cut", ""],
        ["Pause", ".node.paused", "1"],
        ["Resume", ".events", "node 1 resumes"],
        ["Crash", ".node.down", "1"],
        ["Restart", ".node.follower:has(.selected)", "1"],
        ["Add node", ".events", "registers node 6"],
        ["Force timeout", ".events", "forced to expire"],
        ["Wipe disk", ".node.rejoining", "1"],
        ["Get", ".operations", "get x"],
      ] as const
    ) {
      await press(label);
      await see(panel, text);
    }

    await press("Lessons");
    await page.getByRole("link", { name: "Stale candidate" }).press("Enter");
    for (const position of [1, 2]) {
      await see(".guide", `${position} of 3`);
      await press("Continue");
    }
    await see(".caption", "An acknowledged write is lost");
    await checkScreens(page, "bug");
    await press("Go back to the cause");
    await see(".alarm", "isUpToDate returned true instead of false");
    assertEquals(await page.locator(".violated").count(), 0);
    await stepUntil(page.locator(".diagram .message.reply")); // the vote leaves after its fsync
    await page.locator(".diagram .message.reply").last().click();
    await see(".inspector", "voteGranted");
    await press("Replay without the bug");
    await see(".guide", "Replay with the bug");

    // On a busy page, a step's delayed address update can run between a navigation and its hashchange event.
    await page.evaluate(`
      setTimeout(() => location.hash = "lesson=missing", 100);
      document.querySelector("[aria-label='Step back']").click();
      for (const startMs = performance.now(); performance.now() < startMs + 300;);`);
    await see("[role=alert]", "unknown lesson");
    assertEquals(problems, []);
  },
);

/** Returns the files that `drafty playground --dir` writes, by their URL path under `prefix`. */
async function buildSite(prefix: string): Promise<Map<string, string>> {
  const folder = await Deno.makeTempDir();
  try {
    const args = [
      "run",
      ...PERMISSIONS,
      import.meta.resolve("../../../drafty.ts"),
      "playground",
      "--dir",
      folder,
    ];
    assert((await new Deno.Command(Deno.execPath(), { args, stderr: "inherit" }).output()).success);
    return new Map(
      [...Deno.readDirSync(folder)].map((
        { name },
      ) => [prefix + name, Deno.readTextFileSync(`${folder}/${name}`)]),
    );
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
}

browserTest(
  "on a static site under a sub-path, every lesson fits a laptop screen and a keyboard user shares a retry",
  async (browser) => {
    const site = await buildSite("/drafty/");
    const missing: string[] = [];
    await using server = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, ({ url }) => {
      const { body, ...head } = serveFile(site, new URL(url).pathname.replace(/\/$/, "/index.html"));
      if (head.status !== 200) missing.push(url);
      return new Response(body, head);
    });
    const base = `http://127.0.0.1:${server.addr.port}/drafty/`;
    const page = await openPage(browser, { reducedMotion: "reduce" });
    await using _context = page.context(); // its connections would delay the server's shutdown
    const button = (name: string) => page.getByRole("button", { name, exact: true });
    const see = (panel: string, text: string) => page.locator(panel, { hasText: text }).first().waitFor();

    await page.goto(base);
    await see("h1", "Why Raft?");
    assertEquals(await page.locator(":is(a, button, input, select):visible").count(), 7);
    // The second caption explains these.
    assertEquals(await page.locator("tr.leader .cell span").allTextContents(), ["no-op", "config", "x=old"]);
    await assertAccessible(page, "first lesson");

    await page.setViewportSize({ width: 1366, height: 768 });
    for (const { title } of [...TOUR, ...BUGS]) {
      await see("h1", title);
      await page.getByLabel("Timeline").press("End"); // the last step shows the most
      assertEquals(await page.evaluate("document.documentElement.scrollHeight - innerHeight"), 0, title);
      const hasControls = await page.locator(".faults button, .client button").count() > 0;
      assertEquals(hasControls, (await page.locator(".caption").innerText()).includes("Your turn"), title);
      await page.getByText(/^Next: /).press("Enter");
    }

    await button("All controls").press("Enter");
    await page.goto(`${base}#do=1000+put+1+x+1&t=1100`);
    await page.getByRole("img", { name: "node 2: matchIndex 3, nextIndex 4" }).waitFor();
    await button("Put reply 1 → client").press("Enter");
    await page.keyboard.press("Tab");
    await see(":focus", "Drop message");
    await page.keyboard.press("Enter");
    await see("button:focus", "Put reply 1 → client (dropped)");
    await page.keyboard.press("ArrowLeft");
    await button("Put reply 1 → client").press("Enter");
    await page.getByLabel("Timeline").fill("3000");
    assert(await button("Drop message").isDisabled());

    await page.waitForURL(/drop.*t=3000/);
    await page.reload();
    await see(".retry-note", "Entry 4 is a retry of entry 3");
    await button("Start the tour").press("Enter");
    await see("h1", "Why Raft?");
    await button("Lessons").press("Enter");
    await assertAccessible(page, "list of lessons");
    await page.getByRole("link", { name: "Double vote" }).press("Enter");
    await button("Show the code").press("Enter");
    await assertAccessible(page, "code of a rule");
    await see(".source li", "mayVoteFor: (candidate: NodeId, votedFor: NodeId): boolean =>");
    await see(".source code", "mayVoteFor: () => true");
    assertEquals(missing, []);
  },
);
