/**
 * Captures the README's dashboard screenshot from a real three-node cluster under load.
 *
 *     deno run -A tools/screenshot.ts "$(command -v chromium)" [SECONDS]
 *
 * With `playground` in place of SECONDS, it captures the playground instead.
 *
 * @module
 */
import { setTimeout as delay } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { chromium } from "playwright-core";
import { LocalCluster } from "../src/cli/commands/demo/local_cluster.ts";
import { type Client, connect } from "../src/client/public.ts";
import { startPlayground } from "./playground_server.ts";

const PROGRAM = fileURLToPath(new URL("../drafty.ts", import.meta.url));
const OUTPUT = fileURLToPath(new URL("../docs/images/dashboard.png", import.meta.url));
const CONCURRENCY = 64;
const KEY_COUNT = 10_000;
const WRITE_FRACTION = 0.3;
const WAVE_MS = 20_000;
const VALUE = new Uint8Array(256);
/** Throttles the load, leaving CPU for the browser. */
const PAUSE_MS = 100;

async function generateLoad(client: Client, signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    const wave = 0.65 + 0.35 * Math.sin(performance.now() / WAVE_MS);
    await Promise.all(Array.from({ length: wave * CONCURRENCY }, async () => {
      const key = `sessions/${Math.floor(Math.random() * KEY_COUNT)}`;
      await (Math.random() < WRITE_FRACTION ? client.put(key, VALUE) : client.get(key));
    }));
    await delay(PAUSE_MS);
  }
}

/** Restarts a follower on the way, so that the timeline shows an outage. */
async function captureDashboard(
  executablePath: string,
  cluster: LocalCluster,
  client: Client,
  afterMs: number,
): Promise<void> {
  await delay(0.6 * afterMs);
  const follower = (await client.cluster.members()).leader === 3 ? 2 : 3;
  await cluster.kill(follower, "SIGKILL");
  await delay(0.1 * afterMs);
  cluster.start(follower);
  await delay(0.3 * afterMs);
  await using browser = await chromium.launch({ executablePath, args: ["--disable-gpu"] });
  const page = await browser.newPage({ viewport: { width: 1280, height: 700 } });
  await page.goto(cluster.nodes[0]?.kvUrl ?? "");
  await page.locator(".health.healthy").waitFor();
  await page.screenshot({ path: OUTPUT, fullPage: true });
}

/** Captures the step of the partition lesson that has two leaders. */
async function capturePlayground(executablePath: string): Promise<void> {
  await using server = await startPlayground();
  await using browser = await chromium.launch({ executablePath, args: ["--disable-gpu"] });
  const page = await browser.newPage({ viewport: { width: 1280, height: 730 } });
  await page.goto(`${server.url}#lesson=partition`);
  await page.getByLabel("Speed").selectOption("1");
  for (let i = 0; i < 2; i++) await page.getByRole("button", { name: "Continue" }).click();
  await page.getByText("There are two leaders").waitFor();
  await page.getByLabel("Speed").selectOption("0.05");
  const timeline = page.getByLabel("Timeline");
  await timeline.fill(`${Number(await timeline.inputValue()) + 72}`); // after the first acknowledgements
  await timeline.blur();
  await page.screenshot({ path: fileURLToPath(new URL("../docs/images/playground.png", import.meta.url)) });
}

const [executablePath, seconds = "600"] = Deno.args; // The charts cover ten minutes.
if (executablePath === undefined) {
  throw new Error("usage: screenshot.ts CHROMIUM_PATH [SECONDS | playground]");
}
if (seconds === "playground") {
  await capturePlayground(executablePath);
  Deno.exit();
}

const directory = await Deno.makeTempDir({ prefix: "drafty-screenshot-" });
const cluster = new LocalCluster(directory, 3, (args) => ({
  program: Deno.execPath(),
  args: ["run", "-A", PROGRAM, ...args],
}));
try {
  for (const { address } of cluster.nodes) cluster.start(address.id);
  await using client = await connect({ servers: cluster.servers, timeoutMs: 60_000 });
  const done = new AbortController();
  await Promise.all([
    generateLoad(client, done.signal),
    captureDashboard(executablePath, cluster, client, Number(seconds) * 1_000).finally(() => done.abort()),
  ]);
  console.log(`wrote ${OUTPUT}`);
} finally {
  await cluster.killAll();
  await Deno.remove(directory, { recursive: true });
}
