/**
 * The application of `life_test.ts`, which is bundled for Node and Deno. It runs every activity on a client of its own
 * until SIGTERM, takes commands on standard input, and prints each event as a line of JSON.
 */
import assert from "node:assert/strict";
import dns from "node:dns";
import { getEventListeners, once } from "node:events";
import process from "node:process";
import { createInterface } from "node:readline";
import { type Client, ClientError, createClient, type Lock } from "../../../src/client/public.ts";

export interface Settings {
  readonly address: string;
  /** Its token, and the prefix of its keys, locks and queues. */
  readonly name: string;
  readonly lockTtlMs: number;
  readonly lookupMs: number;
  readonly timeoutMs?: number;
}

export type Activity = "read" | "write" | "watch" | "lock" | "election" | "worker";
export type Command = "block" | "freeze" | "repeat";

export interface AppEvent {
  readonly activity: Activity;
  /** "ok" for progress, an error's code, or the result of a command. */
  readonly kind: string;
  readonly detail?: string | number;
}

const STEP_MS = 400;
const CONCURRENCY = 50;
const { address, name, lockTtlMs, lookupMs, timeoutMs }: Settings = JSON.parse(process.argv[2] ?? "");
const stop = new AbortController();
const { signal } = stop;
const heldLocks = new Map<Activity, Lock>();
const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

function report(activity: Activity, kind = "ok", detail?: string | number): void {
  console.log(JSON.stringify({ activity, kind, detail } satisfies AppEvent));
}

async function hold(activity: Activity, lock: Lock): Promise<void> {
  heldLocks.set(activity, lock);
  while (!lock.signal.aborted && !signal.aborted) {
    if (lock.isHeld) report(activity);
    await sleep(STEP_MS);
  }
  if (!signal.aborted) report(activity, lock.signal.reason.code, lock.signal.reason.message);
}

interface Behavior {
  /** What a service does all day. It is called again when it returns or fails. */
  run(client: Client): Promise<unknown>;
  /** The shortest complete use, with the long-lived signal. */
  once(client: Client, key: string): Promise<unknown>;
}

const PATIENT = { signal, timeoutMs: 120_000 };
const ACTIVITIES: Record<Activity, Behavior> = {
  read: {
    run: (client) => client.get(name, { signal }).then(() => report("read")),
    once: (client, key) => client.get(key, PATIENT),
  },
  write: {
    run: (client) => client.put(name, "value", { signal }).then(() => report("write")),
    once: (client, key) => client.put(key, "value", PATIENT),
  },
  watch: {
    async run(client) {
      let last: number | undefined;
      for await (const event of client.watch<number>({ keys: ["ticks"] }, { signal })) {
        if (last !== undefined) {
          assert.equal(event.json(), last + 1, "the watch skipped or repeated an event");
        }
        last = event.json();
        report("watch");
      }
    },
    async once(client, key) {
      const watcher = client.watch({ keys: [key] }, { signal });
      await watcher.ready;
      watcher.close();
    },
  },
  lock: {
    async run(client) {
      const lock = await client.lock(`${name}/lock`, { signal, ttlMs: lockTtlMs });
      await hold("lock", lock);
      await lock.release();
    },
    once: (client, key) => client.lock(key, { signal }).then((lock) => lock.release()),
  },
  election: {
    run: (client) =>
      client.elect(`${name}/election`, (lock) => hold("election", lock), { signal, ttlMs: lockTtlMs }),
    once: (client, key) => client.elect(key, () => {}, { signal }),
  },
  worker: {
    run: (client) =>
      client.queue<string>(name).listen(async (kind, job) => {
        if (kind !== "quiet" && !job.signal.aborted) report("worker", kind);
        if (kind === "long") await once(job.signal, "abort");
      }, { signal, concurrency: CONCURRENCY }),
    once: (client) => client.queue(name).enqueue("quiet", PATIENT),
  },
};
const NAMES = Object.keys(ACTIVITIES) as Activity[];
const clients = Object.fromEntries(
  NAMES.map((activity) => [activity, createClient(address, { token: name, timeoutMs })]),
) as Record<Activity, Client>;

/** Pauses the process while a read and a write are in flight. */
async function pauseDuringCalls(pause: () => void): Promise<void> {
  const calls = [["read", clients.read.get(name)], ["write", clients.write.put(name, "value")]] as const;
  await sleep(0);
  pause();
  for (const [activity, lock] of heldLocks) report(activity, "resumed", lock.isHeld ? "held" : "lost");
  await Promise.all(
    calls.map(async ([activity, call]) => report(activity, "resumed", await call.then(() => "done", String))),
  );
}

/** Returns the heap's size afterwards. */
async function repeat(activity: Activity, count: number): Promise<number> {
  const client = clients[activity];
  await Promise.all(Array.from({ length: CONCURRENCY }, async (_, lane) => {
    for (let at = lane; at < count; at += CONCURRENCY) {
      await ACTIVITIES[activity].once(client, `${name}/${lane}`);
    }
  }));
  while ((await client.queue(name).stats(PATIENT)).ready > 0) await sleep(STEP_MS);
  // The second collection frees what the first one's finalizers have released.
  for (let round = 0; round < 2; round++) {
    await sleep(50);
    Reflect.get(globalThis, "gc")();
  }
  return process.memoryUsage().heapUsed;
}

const COMMANDS: Record<Command, (amount: number) => Promise<void>> = {
  block: (ms) => pauseDuringCalls(() => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)),
  freeze: () =>
    pauseDuringCalls(() => {
      report("read", "freezing");
      process.kill(process.pid, "SIGSTOP");
    }),
  async repeat(count) {
    for (const activity of NAMES) {
      const warmBytes = await repeat(activity, count / 4);
      report(activity, "grew", await repeat(activity, count) - warmBytes);
    }
  },
};

/** A real slow name server would need root. Deno looks a name up inside `connect()`. */
function delayLookups(): void {
  const [owner, method] = "Deno" in globalThis ? [Deno, "connect"] : [dns, "lookup"];
  const original = Reflect.get(owner, method);
  assert(Reflect.set(owner, method, (...args: unknown[]) => sleep(lookupMs).then(() => original(...args))));
}

async function keepRunning(activity: Activity): Promise<void> {
  while (!signal.aborted) {
    try {
      await ACTIVITIES[activity].run(clients[activity]);
    } catch (error) {
      if (error instanceof ClientError) report(activity, error.code, error.message);
      else if (error !== signal.reason) throw error;
    }
    await sleep(STEP_MS);
  }
  await clients[activity].close();
}

if (lookupMs > 0) delayLookups();
createClient(address); // never used or closed, and must not keep the process alive
process.once("SIGTERM", () => stop.abort());
createInterface({ input: process.stdin }).on("line", (line) => {
  const [command, amount] = line.split(" ");
  void COMMANDS[command as Command](Number(amount));
});
await Promise.all(NAMES.map(keepRunning));
assert.equal(getEventListeners(signal, "abort").length, 0, "listeners remain on the signal");
// Node keeps the results of `AbortSignal.any()` in a set on their source.
const sets = Object.getOwnPropertySymbols(signal).map((key) => Reflect.get(signal, key));
assert(!sets.some((set) => set?.size >= CONCURRENCY), "derived signals remain on the signal");
