/** Drives `drafty playground` as a new user would. `tests/sim/playground` checks the content of every lesson. */
import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import type { Locator, Page } from "playwright-core";
import { findMutant } from "../../../sim/mutants/mod.ts";
import { BUGS } from "../../../sim/playground/bugs.ts";
import { TOUR } from "../../../sim/playground/tour.ts";
import { findScenario, runScenario } from "../../../sim/scenarios/mod.ts";
import { serveFile } from "../../../src/api/web/mod.ts";
import { PERMISSIONS } from "../../../tools/permissions.ts";
import { startPlayground } from "../../../tools/playground_server.ts";
import { assertAccessible, browserTest, isInView, openPage, saveScreenshot } from "./browser.ts";
import { testOnProcesses } from "../../support/registration.ts";
import { eventually } from "../../support/waiting.ts";

/** About what a phone's browser leaves of a screen of 375 × 667. */
const SHORT_PHONE = { width: 375, height: 553 };
/** Node 3 commits x=2 alone, and node 5 then leads without it. */
const LOST_WRITE = "lesson=sandbox&do=946+partition+1&do=947+put+1+x+1" +
  "&do=2189+bug+commits-on-one&do=2190+partition+3&do=2191+put+3+x+2";
/** The first bug causes one violation at 1.590 s, and three at 1.620 s. The second does no harm. */
const TWO_BUGS = "do=907+bug+commits-on-one&do=908+partition+1&do=909+put+1+x+a" +
  "&do=940+bug+reads-without-quorum&do=1530+get+3+x";
/** Node 1 stops itself shortly after 3.5 s. */
const DIVERGED_LOG = "do=915+bug+no-consistency-check&do=916+partition+1&do=917+put+1+x+a" +
  "&do=2248+partition+3&do=3115+heal";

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

    await press("All controls");
    await press("Copy link");
    await see("header", "Copied");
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
    assertEquals(await page.locator(":is(a, button, input, select):visible").count(), 9);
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
      await button("Show the code").press("Enter");
      assertMatch(await page.locator(".source").innerText(), /src\/.*\.ts\s+\/\*\*/, title);
      await button("Close").press("Enter");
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
    await see("h1", "Double vote");
    await button("Show the code").press("Enter");
    await assertAccessible(page, "code of a rule");
    await see(".source li", "mayVoteFor: (candidate: NodeId, votedFor: NodeId): boolean =>");
    await see(".source code", "mayVoteFor: () => true");
    assertEquals(missing, []);
  },
);

const button = (page: Page, name: string) => page.getByRole("button", { name, exact: true });
const see = (page: Page, panel: string, text: string | RegExp) =>
  page.locator(panel, { hasText: text }).first().waitFor();

/** Registers a test whose page does not play by itself. `open` loads a link's fragment. */
function playgroundTest(
  name: string,
  run: (page: Page, open: (fragment: string) => Promise<void>) => Promise<void>,
): void {
  browserTest(name, async (browser) => {
    await using server = await startPlayground();
    const page = await openPage(browser, { reducedMotion: "reduce" });
    await run(page, async (fragment) => {
      await page.goto("about:blank");
      await page.goto(`${server.url}#${fragment}`);
      await page.locator("main .card").first().waitFor();
    });
  });
}

/** Holds back the next request, as if the worker took long over it. Returns the function that releases it. */
async function holdReplay(page: Page): Promise<() => Promise<void>> {
  await page.evaluate(`{
    const { postMessage } = Worker.prototype;
    Worker.prototype.postMessage = function (data) {
      Worker.prototype.postMessage = postMessage;
      globalThis.finish = () => postMessage.call(this, data);
    };
  }`);
  return () => page.evaluate("finish()");
}

playgroundTest("each violation stops playback and leads to its own cause", async (page, open) => {
  await open(
    "lesson=sandbox&do=901+bug+commits-on-one&do=902+put+1+x+1&do=1454+bug+reads-without-quorum" +
      "&do=1626+partition+1&do=1627+pause+1&do=2437+put+4+x+2&do=2613+resume+1&do=2614+get+1+x&t=2674",
  );
  await button(page, "Go back to the cause").click();
  await see(page, ".alarm", "readConfirmed returned true");

  await open(
    "do=1000+bug+commits-on-one&do=1001+partition+1&do=1002+put+1+x+1&do=1003+put+1+y+2" +
      "&do=3000+get+2+x&do=3200+get+2+y&t=3000",
  );
  await page.getByLabel("Speed").selectOption("1");
  for (const key of ["x", "y"]) {
    await button(page, "Continue").click();
    await see(page, ".alarm", `get ${key} → not found`);
    await button(page, "Play").waitFor();
  }

  await page.setViewportSize(SHORT_PHONE);
  await open(
    `${LOST_WRITE}&do=3301+bug+reads-without-quorum&do=3302+put+5+x+3&do=3303+get+5+x&t=3363`,
  );
  await button(page, "Go back to the cause").click();
  await see(page, ".alarm", /readConfirmed.*another bug had lost the write x=2: with “Minority commit”/);
  await saveScreenshot(page, "playground-phone-two-bugs", false);
  for (const part of [".alarm", ".cluster"]) assert(await isInView(page.locator(part)), part);

  await open(
    "lesson=sandbox&do=700+bug+commits-on-one&do=701+partition+1&do=702+put+1+x+1" +
      "&do=733+bug+reads-without-quorum&do=734+get+1+x&do=1800+partition+2&t=2271",
  );
  await button(page, "Go back to the cause").click();
  await see(page, ".clock", "0.732 s");
  await see(page, ".alarm", /quorumIndex.*at 2\.271 s, Leader Completeness is violated: node 5/);
  await saveScreenshot(page, "playground-phone-cause", false);
  for (const part of await page.locator(".alarm, .cluster").all()) {
    assert(await isInView(part), await part.innerText());
  }
  await checkScreens(page, "cause");
  await page.keyboard.press("ArrowRight");
  await see(page, ".alarm", /^Commit on a majority is violated/);

  // The next leader's own wrong commit exposes the first one's.
  await open("do=1000+bug+commits-on-one&do=1001+partition+1&do=1002+put+1+x+1&t=1100");
  await page.getByLabel("Speed").selectOption("1");
  for (const invariant of ["Leader Completeness", "State Machine Safety"]) {
    await button(page, "Continue").click();
    await see(page, ".alarm", invariant);
  }
  await button(page, "Go back to the cause").first().click();
  await see(page, ".clock", "1.032 s");

  await open("lesson=votes-twice");
  await page.getByLabel("Timeline").press("End");
  await see(page, ".caption", "two leaders");
  await see(page, ".alarm", "Election Safety is violated");
});

playgroundTest("a stop shows all its violations, and blames only what was traced", async (page, open) => {
  await open(`${TWO_BUGS}&t=1580`);
  await button(page, "Continue").click();
  await see(page, ".clock", "1.590 s"); // the second bug acts in this step, and does no harm
  assertMatch(await page.locator(".alarm").innerText(), /^State Machine Safety is violated[^\n]*$/);
  await see(page, ".rule", "Rule switched off");
  await button(page, "Continue").click();
  await see(page, ".clock", "1.620 s");
  await checkScreens(page, "simultaneous");
  await page.locator(".alarm p", { hasText: "Linearizability" }).getByRole("button").click();
  await see(page, ".alarm", /quorumIndex.*at 1\.620 s, Linearizability is violated/);

  // A run of the simulator is not traced.
  await open("bug=votes-twice&t=999999");
  assertEquals(await button(page, "Go back to the cause").count(), 0);
  await button(page, "Go back to the last wrong decision").first().click();
  await page.locator(".step .is-bug").waitFor();

  await open(`${DIVERGED_LOG}&t=3500`);
  await button(page, "Continue").click();
  await see(page, ".caption", /^Node 1 has stopped itself: .* diverged from the majority at entry 3 [^;]*$/);
  await button(page, "Play").waitFor();
  await open(`${LOST_WRITE}&do=3301+heal&t=11415`);
  await see(page, ".caption", /^Node 3 has stopped itself: .* the leader, node 5\. A drafty node/);
  await open("do=1000+wipe+1&do=1000+wipe+2&do=1000+wipe+3&t=2000");
  await see(page, ".caption", "Node 1 has stopped itself: too few intact nodes");
});

playgroundTest("a link that is copied on a cause's page shows the same explanation", async (page, open) => {
  await page.context().grantPermissions(["clipboard-read", "clipboard-write"]);
  const read = () => page.locator(".caption, .alarm, .clock").allInnerTexts();
  const copyLink = async () => {
    await button(page, "Copy link").click();
    await see(page, "header", "Copied");
    return new URL(await page.evaluate<string>("navigator.clipboard.readText()")).hash.slice(1);
  };
  // The last of three violations in one step, and a violation in a lesson's script.
  for (const fragment of [`${TWO_BUGS}&t=1621`, "lesson=votes-twice"]) {
    await open(fragment);
    if (fragment.startsWith("lesson")) await page.getByLabel("Timeline").press("End");
    await button(page, "Go back to the cause").last().click();
    await see(page, ".alarm", /The bug acts in this step.*is violated/);
    const explanation = await read();
    await open(await copyLink());
    await see(page, ".alarm", /The bug acts in this step.*is violated/);
    assertEquals(await read(), explanation);
  }
  await page.keyboard.press("ArrowLeft");
  assert(!(await copyLink()).includes("cause"));

  await open(`${TWO_BUGS}&t=1000&cause=nonsense`);
  await see(page, ".clock", "1.000 s");
});

playgroundTest("Continue responds during a replay, and playback starts after it", async (page, open) => {
  const pause = page.locator(".guide").getByRole("button", { name: "Pause" });
  for (const label of ["Heal", "Go back to the cause", "Reset", "Step forward"]) {
    await open(`${TWO_BUGS}&t=1700`);
    await page.emulateMedia({ reducedMotion: "no-preference" }); // so that a reset sandbox plays by itself
    await page.getByLabel("Speed").selectOption("0.01");
    if (label === "Step forward") {
      await button(page, "All controls").click();
      await page.getByLabel("Timeline").press("End"); // the next step is not recorded yet
    }
    const finishReplay = await holdReplay(page);
    await button(page, label).first().click();
    await see(page, "[role=status]", "Replaying");
    await button(page, "Continue").click();
    await pause.click();
    await button(page, "Continue").click();
    await pause.waitFor();
    await finishReplay();
    await page.getByText("Replaying").waitFor({ state: "detached" });
    await page.locator(".clock", { hasNotText: await page.locator(".clock").innerText() }).waitFor();
  }
});

playgroundTest(
  "with all controls, a short phone shows every log with the nodes, and why a node stopped",
  async (page, open) => {
    await page.setViewportSize(SHORT_PHONE);
    await open(`${DIVERGED_LOG}&t=3500`);
    await button(page, "All controls").click();
    const showLogs = () => page.locator(".logs table").evaluate((table) => table.scrollIntoView());
    await showLogs();
    await saveScreenshot(page, "playground-phone-all-logs", false);
    for (const part of await page.locator(".cluster, .logs th:first-child").all()) {
      assert(await isInView(part), await part.innerText());
    }
    await page.getByLabel("Speed").selectOption("1");
    await button(page, "Play").click();
    await see(page, ".caption", "Node 1 has stopped itself");
    await saveScreenshot(page, "playground-phone-stopped", false);
    assert(await isInView(page.locator(".caption")));

    // They also fit when each node's values take a line of their own.
    await open("do=1000+put+1+colour+red&do=1001+put+1+x+1&t=2000");
    await button(page, "All controls").click();
    await showLogs();
    await saveScreenshot(page, "playground-phone-all-logs-long", false);
    for (const part of await page.locator(".cluster, .logs th:first-child").all()) {
      assert(await isInView(part), await part.innerText());
    }
  },
);

playgroundTest("the guide stays true whatever the user does", async (page, open) => {
  await open("lesson=votes-twice&fixed&do=200+heal&t=200");
  await button(page, "Restart the lesson").click();
  await see(page, ".guide", /Step 1 of.*Replay with the bug/);

  await open("lesson=replication");
  await page.getByLabel("Timeline").press("End");
  await button(page, "Crash").click();
  await see(page, ".caption", "Your turn: crash three followers and put another value. Press Play");

  await open("lesson=election");
  await page.getByLabel("Timeline").press("End");
  await button(page, "Crash").click();
  await see(page, ".caption", /^Node 1 is down/);
  await page.getByLabel("Timeline").press("End");
  await see(page, ".caption", /^Node 1 crashed, and the others elected node/);

  const finishReplay = await holdReplay(page);
  await button(page, "Restart").click();
  await see(page, "[role=status]", "Replaying");
  await checkScreens(page, "slow-replay");
  await finishReplay();
  await see(page, ".caption", "You have taken over");
  assertEquals(await page.getByText("Replaying").count(), 0);

  await open("do=100+crash+1&t=2000");
  await see(page, ".caption", "You have taken over");
  await open("do=592+partition+1&do=593+put+1+x+1&t=593");
  assertMatch(await page.locator(".caption").innerText(), /^Node 1 is cut off/);

  await open(`${[1, 2, 3, 4, 5].map((node) => `do=500+crash+${node}`).join("&")}&t=300000`);
  await see(page, ".caption", "limit of five simulated minutes");
  assert(await button(page, "Continue").isDisabled());

  await page.context().route("**/worker.js", (route) => route.abort());
  await open("");
  await see(page, "[role=alert]", "could not be downloaded");
});

playgroundTest(
  "the arrow keys step after a choice with the mouse, and a phone keeps the nodes in view",
  async (page, open) => {
    await open("t=1000");
    for (const [label, value] of [["Bug", "votes-twice"], ["Speed", "0.1"]] as const) {
      const list = page.getByLabel(label, { exact: true });
      await list.click();
      await page.keyboard.press("Escape"); // closes the options, and leaves the focus as a choice does
      await list.selectOption(value);
      await see(page, ".rule", "Rule switched off");
      const time = await page.locator(".clock").innerText();
      await page.keyboard.press("ArrowRight");
      await page.locator(".clock", { hasNotText: time }).waitFor();
      assertEquals(await list.inputValue(), value);
    }
    for (const key of ["Shift+Tab", "Tab", "ArrowRight"]) await page.keyboard.press(key);
    assertEquals(await page.getByLabel("Speed").inputValue(), "0.25");

    await page.setViewportSize({ width: 375, height: 667 });
    const assertInView = async (...parts: Locator[]) => {
      for (const part of [page.locator(".cluster"), ...parts]) assert(await isInView(part), `${part}`);
    };
    await open("lesson=sandbox");
    await assertInView(page.locator(".caption"), button(page, "Copy link"), button(page, "Put"));
    await see(page, ".caption", "Crash is under “All controls”");
    await page.getByLabel("Timeline").fill("1000");
    await button(page, "Isolate the leader").click();
    await see(page, ".caption", "Press “Put”");
    await button(page, "Put").click();
    await see(page, ".caption", "pending request");
    await page.getByLabel("Timeline").fill("3000");
    await see(page, ".caption", /Node \d is the leader/);
    await saveScreenshot(page, "playground-phone-new-leader", false);
    await assertInView(page.locator(".caption"), page.locator(".operations li"));
    assertEquals(await page.evaluate("scrollY"), 0);
    await page.setViewportSize(SHORT_PHONE);
    for (const label of ["Key", "Value"]) {
      const input = page.getByLabel(label, { exact: true });
      await input.fill("colour");
      assertEquals(await input.evaluate((input) => input.scrollWidth - input.clientWidth), 0, label);
    }
    await page.evaluate("scrollTo(0, document.body.scrollHeight)");
    await assertInView(...await page.locator(".logs tbody th").all());
  },
);

playgroundTest(
  "the keyboard plays and steps through every caption, and a phone shows it with the nodes",
  async (page, open) => {
    await open("t=1000");
    await button(page, "Put").click();
    await page.keyboard.press("Space");
    await page.locator(".playback").getByRole("button", { name: "Pause" }).waitFor();
    await see(page, ".operations", "OK");
    assertEquals(await page.locator(".operations li").count(), 1);

    await open("lesson=why-raft");
    await page.keyboard.press("ArrowLeft");
    await see(page, ".guide > h2", "Step 1 of 8");
    const steps = new Set<string | undefined>();
    while (steps.size < 3) {
      steps.add((await page.locator(".guide > h2").innerText()).split(" ")[1]);
      if (steps.size < 3) await page.keyboard.press("ArrowRight");
    }
    assertEquals([...steps], ["1", "2", "3"]);
    for (const _ of [2, 1]) await button(page, "Previous").press("Enter");
    assert(await button(page, "Previous").isDisabled());
    await see(page, "button:focus", "Previous");

    await page.setViewportSize({ width: 375, height: 667 });
    await open("lesson=sandbox"); // a link to the lesson that is already open might change nothing
    for (const { name, title } of [...TOUR, ...BUGS]) {
      await page.evaluate(`location.hash = "lesson=${name}"`);
      await see(page, "h1", title);
      for (const position of ["first", "last"]) {
        if (position === "last") await page.getByLabel("Timeline").press("End");
        await saveScreenshot(page, `playground-phone-${name}-${position}`, false);
        for (
          const part of await page.locator(".cluster, .caption, .faults button, .client button").all()
        ) {
          assert(await isInView(part), `${name}, ${position} caption: ${await part.innerText()}`);
        }
      }
    }
    await button(page, "Show the code").click();
    await saveScreenshot(page, "playground-phone-code", false);
    await button(page, "Close").click();
    assert(await page.locator(".source").isHidden());
  },
);
