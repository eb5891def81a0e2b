/** The page shows at a glance what a cluster goes through, to everybody, on every screen. */
import { assertEquals } from "@std/assert";
import type { Browser } from "playwright-core";
import { FrontDoor } from "../../src/http/mod.ts";
import { pageOf } from "../../src/http/ui/mod.ts";
import { exchangeWith } from "../http/test_server.ts";
import { runtimePlatform } from "../../src/client/mod.ts";
import { browserTest, keepPicture, openPage, requireOpenToAll } from "./browser.ts";
import { pictureOf, type Scene, SCENES } from "./scenes.ts";
import { goldenFile } from "../../tools/golden.ts";
import expected from "./testdata/scenes.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const SCREENS = {
  light: { width: 1280, colorScheme: "light", reducedMotion: "no-preference" },
  dark: { width: 1280, colorScheme: "dark", reducedMotion: "no-preference" },
  phone: { width: 375, colorScheme: "light", reducedMotion: "reduce" },
} as const;

/** The files of the page without a node: what it asks for is given by the test. */
function serve(): Deno.HttpServer<Deno.NetAddr> {
  const page = pageOf({ node: 1, address: { host: "127.0.0.1", port: 1 } }, runtimePlatform());
  const door = new FrontDoor({
    databases: undefined,
    routes: page.routes,
    guard: { refuse: () => undefined },
  });
  return Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    (request) => door.answer(request, exchangeWith("127.0.0.1")),
  );
}

async function show(browser: Browser, url: string, scene: Scene): Promise<void> {
  const page = await openPage(browser);
  let second = 1;
  await page.route("**/page/picture", (route) => route.fulfill({ json: pictureOf(scene, second++) }));
  await page.route("**/page/admin", (route) => route.fulfill({ status: 403, body: "no admin" }));
  await page.route("**/page/databases", (route) => {
    return route.fulfill({ json: [{ space: "", pairCount: 41_200, sizeBytes: 9_300_000 }] });
  });
  await page.goto(url);
  const summary = pictureOf(scene, 1).verdict.text;
  golden(scene.name, summary);
  await page.getByRole("heading", { level: 1, name: summary }).waitFor();
  await page.locator(".spaces").getByRole("button").waitFor();
  for (const [screen, { width, ...media }] of Object.entries(SCREENS)) {
    await page.setViewportSize({ width, height: 900 });
    await page.emulateMedia(media);
    await requireOpenToAll(page, `${scene.name}, ${screen}`);
    const tooWide = await page.evaluate("document.documentElement.scrollWidth - innerWidth");
    assertEquals(tooWide, 0, `${scene.name}, ${screen}`);
    await keepPicture(page, `${scene.name}-${screen}`);
  }
  await page.context().close();
}

browserTest("the page sums up what a cluster goes through, and keeps nobody out", async (browser) => {
  await using server = serve();
  const url = `http://127.0.0.1:${server.addr.port}/`;
  for (const scene of SCENES) await show(browser, url, scene);
});
