/** Renders each canned cluster state in the light, dark and phone layouts. */
import { assertEquals } from "@std/assert";
import type { Browser } from "playwright-core";
import { HttpRouter } from "../../src/http/mod.ts";
import { DASHBOARD_ROUTES } from "../../src/http/ui/mod.ts";
import { TestListener } from "../http/test_listener.ts";
import { toJsonValue } from "../../src/diagnostics/mod.ts";
import { assertAccessible, browserTest, openPage, saveScreenshot } from "./browser.ts";
import { createOverview, type Scene, SCENES } from "./scenes.ts";
import { goldenFile } from "../../tools/golden.ts";
import expected from "./testdata/scenes.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const SCREENS = {
  light: { width: 1280, colorScheme: "light", reducedMotion: "no-preference" },
  dark: { width: 1280, colorScheme: "dark", reducedMotion: "no-preference" },
  phone: { width: 375, colorScheme: "light", reducedMotion: "reduce" },
} as const;

/** Serves the dashboard's assets without a node. The test stubs the API calls. */
function serve(): TestListener {
  const router = new HttpRouter({
    databases: undefined,
    routes: DASHBOARD_ROUTES,
    guard: { check: () => undefined },
  });
  return new TestListener(router);
}

async function show(browser: Browser, url: string, scene: Scene): Promise<void> {
  const page = await openPage(browser);
  let second = 1;
  await page.route(
    "**/v1/overview",
    (route) => route.fulfill({ json: toJsonValue(createOverview(scene, second++)) }),
  );
  await page.route("**/v1/whoami", (route) => route.fulfill({ json: { role: "read", scopes: null } }));
  await page.route("**/v1/databases", (route) => {
    return route.fulfill({ json: { databases: [{ db: null, keys: 41_200, bytes: 9_300_000 }] } });
  });
  await page.goto(url);
  const summary = createOverview(scene, 1).health.text;
  golden(scene.name, summary);
  await page.getByRole("heading", { level: 1, name: summary }).waitFor();
  await page.locator(".databases").getByRole("button").waitFor();
  for (const [screen, { width, ...media }] of Object.entries(SCREENS)) {
    await page.setViewportSize({ width, height: 900 });
    await page.emulateMedia(media);
    await assertAccessible(page, `${scene.name}, ${screen}`);
    const overflowPx = await page.evaluate("document.documentElement.scrollWidth - innerWidth");
    assertEquals(overflowPx, 0, `${scene.name}, ${screen}`);
    await saveScreenshot(page, `${scene.name}-${screen}`);
  }
  await page.context().close();
}

browserTest(
  "the dashboard summarizes each cluster state, is accessible and fits the screen",
  async (browser) => {
    await using server = serve();
    const url = `http://127.0.0.1:${server.port}/`;
    for (const scene of SCENES) await show(browser, url, scene);
  },
);
