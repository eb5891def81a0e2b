/**
 * What must hold for a cluster on any engine.
 *
 * @module
 */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { eventually, WAIT_TIMEOUT_MS } from "../../support/waiting.ts";
import type { Host } from "./lab.ts";
import { defaultClusterConfig } from "../../../src/config/mod.ts";
import { divideMemory } from "../../../src/runtime/mod.ts";

/** A whole number of pages, so that the kernel does not round it. */
export const MEMORY_LIMIT_BYTES = 640_000_000;
const IDLE_MS = 15_000;

export function assertQuota(log: string): void {
  assertStringIncludes(
    log,
    `"quota_bytes":${divideMemory(MEMORY_LIMIT_BYTES, defaultClusterConfig()).quotaBytes},`,
  );
}

/** Returns each node's anonymous memory. The rest of its resident memory is Deno's executable, which is shared. */
export async function measureIdleMegabytes(hosts: Host[]): Promise<number[]> {
  await new Promise((resolve) => setTimeout(resolve, IDLE_MS));
  const script = "for pid in $(pgrep -f 'bin/drafty [s]erve'); do cat /proc/$pid/status; done";
  const status = (await Promise.all(hosts.map((host) => host.runAsRoot(script)))).join("");
  const read = (field: string) =>
    status.match(new RegExp(`(?<=^${field}:\\s+)\\d+`, "gm"))!.map((kib) =>
      Math.round(Number(kib) * 1_024 / 1e6)
    );
  assertEquals(read("RssAnon").length, 3);
  console.log(`  idle: ${read("VmRSS").join(", ")} MB resident, ${read("RssAnon").join(", ")} MB anonymous`);
  return read("RssAnon");
}

/** Uses a cluster from the workstation's current directory, which holds the credentials. */
export class ClusterChecker {
  constructor(readonly workstation: Host, readonly servers: string[]) {}

  drafty(command: string): Promise<string> {
    return this.workstation.run(
      `drafty ${command} --server ${this.servers} --ca tls/ca.pem --token-file admin.token --timeout 1m`,
    );
  }

  /** No write may fail or be lost during `action`. */
  async underWrites(action: () => Promise<void>): Promise<void> {
    await this.workstation.run(`
      rm -f stop exit-code; touch acknowledged; count=$(wc -l < acknowledged)
      (set +e; deno run -A --no-config /mnt/writer.js ${
        this.servers.join(" ")
      }; echo $? > exit-code) >> acknowledged 2> errors &
      until [ -s exit-code ] || [ $(wc -l < acknowledged) -gt $count ]; do sleep 0.2; done`);
    await action();
    assertEquals(
      await this.workstation.run(
        "touch stop; until [ -s exit-code ]; do sleep 0.2; done; cat errors exit-code",
      ),
      "0\n",
    );
    await this.assertIntact();
  }

  /** The store holds exactly the acknowledged writes. */
  async assertIntact(): Promise<void> {
    const keys = (await this.workstation.run("cat acknowledged")).trim().split("\n");
    const [_header, ...entries] = (await this.drafty("export -")).trim().split("\n").map((line) =>
      JSON.parse(line)
    );
    const stored = new Set(entries.map(({ key }) => key));
    assertEquals(keys.filter((key) => !stored.has(key)), [], "lost writes");
    assertEquals(stored.size, keys.length);
    assert(entries.every(({ key, value }) => key === value));
    console.log(`  all ${keys.length} acknowledged writes are stored`);
  }

  /** The leader raises the feature level only once every member runs the new release. */
  async assertUpgraded(): Promise<void> {
    await eventually(
      "the new feature level",
      WAIT_TIMEOUT_MS,
      async () => /"needs_version": ?"99.0.0"/.test(await this.drafty("status --json --wait healthy")),
    );
  }

  async assertVoters(...ids: number[]): Promise<void> {
    await eventually(
      `voters ${ids}`,
      WAIT_TIMEOUT_MS,
      async () => `${(await this.drafty("member list")).match(/(?<=^\s*)\d+(?=.*voter)/gm)}` === `${ids}`,
    );
  }
}
