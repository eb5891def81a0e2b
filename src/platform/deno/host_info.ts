/**
 * Process and host information for status reports.
 *
 * @module
 */
import type { HostInfo } from "../../replica/mod.ts";
import { VERSION } from "../../version.ts";

/** A pause is underestimated by up to this much. */
const TICK_MS = 100;
const TICKS_PER_SECOND = 1_000 / TICK_MS;
const PAUSE_WINDOW_MS = 30_000;

export interface HostMonitor {
  readonly sample: () => HostInfo;
  /** Call once the directory exists. It then repeats every second. */
  measureFreeSpace(): Promise<void>;
  stop(): void;
}

/**
 * Samples the host in the background, because even `statfs` blocks on a hung disk. Uptime counts from this call, and
 * free space is measured on the file system of `directory`.
 */
export async function startHostMonitor(
  directory: string,
  warnings: () => readonly string[],
): Promise<HostMonitor> {
  const startMs = performance.now();
  const { statfs } = await import("node:fs/promises");
  // Without --allow-sys=statfs, report 0 rather than fail or prompt.
  const isAllowed = Deno.permissions.querySync({ name: "sys", kind: "statfs" }).state === "granted";
  let freeBytes = 0;
  let isMeasuring = false;
  const measureFreeSpace = async () => {
    if (!isAllowed || isMeasuring) return;
    isMeasuring = true;
    // It fails if the directory or its disk is gone.
    freeBytes = await statfs(directory).then(({ bavail, bsize }) => bavail * bsize, () => 0);
    isMeasuring = false;
  };
  // Raft's timers cannot measure pauses: a follower's is due only after a whole election timeout.
  const pauses = new RecentMaximum(PAUSE_WINDOW_MS);
  let [tickCount, tickMs] = [0, startMs];
  const timer = setInterval(() => {
    const nowMs = performance.now();
    // Startup blocks the event loop by design.
    if (++tickCount > TICKS_PER_SECOND) pauses.add(Math.max(0, nowMs - tickMs - TICK_MS), nowMs);
    if (tickCount % TICKS_PER_SECOND === 0) void measureFreeSpace();
    tickMs = nowMs;
  }, TICK_MS);
  Deno.unrefTimer(timer);
  return {
    sample: () => ({
      version: VERSION,
      uptimeMs: performance.now() - startMs,
      freeBytes,
      pauseMs: pauses.value,
      warnings: warnings(),
    }),
    measureFreeSpace,
    stop: () => clearInterval(timer),
  };
}

/** The maximum over a sliding window that ends at the latest sample. */
export class RecentMaximum {
  readonly #windowMs: number;
  /** Oldest and largest first. */
  #samples: { readonly value: number; readonly atMs: number }[] = [];

  constructor(windowMs: number) {
    this.#windowMs = windowMs;
  }

  get value(): number {
    return this.#samples[0]?.value ?? 0;
  }

  add(value: number, atMs: number): void {
    this.#samples = this.#samples.filter((old) => old.value > value && atMs - old.atMs < this.#windowMs);
    this.#samples.push({ value, atMs });
  }
}

/**
 * The memory available to this process: its cgroup limit or the host's RAM, whichever is smaller. Returns 0
 * without --allow-sys=systemMemoryInfo.
 */
export function getHostMemoryBytes(): number {
  const isAllowed = Deno.permissions.querySync({ name: "sys", kind: "systemMemoryInfo" }).state === "granted";
  if (!isAllowed) return 0;
  // Reading /sys/fs/cgroup directly would require --allow-all.
  const process: { constrainedMemory?(): number } | undefined = Reflect.get(globalThis, "process");
  return Math.min(Deno.systemMemoryInfo().total, process?.constrainedMemory?.() || Infinity);
}

let openFileLimit: number | undefined;

/**
 * Returns 0 without a shell or the permission to run it: Deno has no getrlimit, and reading /proc requires all
 * permissions. The result is cached, so that the permission can be revoked afterwards.
 */
export function getOpenFileLimit(): number {
  if (openFileLimit !== undefined) return openFileLimit;
  try {
    if (Deno.permissions.querySync({ name: "run" }).state !== "granted") return 0;
    const { stdout } = new Deno.Command("/bin/sh", { args: ["-c", "ulimit -n"], clearEnv: true })
      .outputSync();
    return openFileLimit = Number(new TextDecoder().decode(stdout).replace("unlimited", "Infinity")) || 0;
  } catch {
    return 0;
  }
}
