import { setTimeout as sleep } from "node:timers/promises";
import { type Client, connect } from "@drafty/drafty/client";

/** Runs `job` at most once per period, however many processes call this. */
export function runCron(
  client: Client,
  periodMs: number,
  job: (period: number) => unknown,
  signal?: AbortSignal,
) {
  return client.elect("cron", async (lock) => {
    for (;;) {
      await sleep(periodMs - Date.now() % periodMs, undefined, { signal: lock.signal });
      const period = Math.round(Date.now() / periodMs);
      // Compare-and-swap keeps a new leader whose clock is behind from repeating a period.
      const options = { signal: lock.signal, timeoutMs: 60_000 };
      const last = await client.get<number>("cron/last", options);
      if (last !== undefined && last.json() >= period) continue;
      const { ok } = await client.put("cron/last", period, { ...options, ifVersion: last?.version ?? null });
      if (ok) await job(period);
    }
  }, { signal });
}

if (import.meta.main) await runCron(await connect(Deno.args), 1_000, (period) => console.log("run", period));
