import { assertEquals, assertMatch } from "@std/assert";
import { fileURLToPath } from "node:url";
import { findCgroupLimits } from "../../src/platform/host_info.ts";
import { slowTest } from "../support/slow.ts";

const V1_UNLIMITED = "9223372036854771712\n";
const v1Mount = (root: string) => `30 25 0:27 ${root} /cg/memory rw shared:9 - cgroup cgroup rw,memory\n`;
const v2Mount = (root: string) =>
  `29 25 0:26 ${root} /cg rw,nosuid - cgroup2 cgroup2 rw,memory_recursiveprot\n`;

/** Returns undefined if no limit can be read. */
function findSmallest(cgroup: string, mountinfo: string, files: Record<string, string>): number | undefined {
  const all: Record<string, string> = {
    "/proc/self/cgroup": cgroup,
    "/proc/self/mountinfo": mountinfo,
    ...files,
  };
  const limits = findCgroupLimits((path) => all[path] ?? "").map(({ bytes }) => bytes);
  return limits.length === 0 ? undefined : Math.min(...limits);
}

Deno.test("cgroup v2: the smallest limit of a unit and its slices applies", () => {
  const find = (slice: string, unit: string) =>
    findSmallest("0::/db.slice/drafty.service\n", v2Mount("/"), {
      "/cg/db.slice/memory.max": `${slice}\n`,
      "/cg/db.slice/drafty.service/memory.max": `${unit}\n`,
    });
  assertEquals([find("600", "max"), find("600", "500"), find("max", "max")], [600, 500, Infinity]);
});

Deno.test("cgroup v2: a container's limit is found with or without its own cgroup namespace", () => {
  const files = { "/cg/memory.max": "400\n" };
  assertEquals(findSmallest("0::/\n", v2Mount("/"), files), 400);
  assertEquals(findSmallest("0::/a\\x2db.scope\n", v2Mount("/a\\134x2db.scope"), files), 400);
});

Deno.test("cgroup v1: a parent's limit is found, although v2 is mounted too", () => {
  const files = {
    "/cg/memory/a/memory.limit_in_bytes": "600\n",
    "/cg/memory/a/b/memory.limit_in_bytes": V1_UNLIMITED,
  };
  assertEquals(
    findSmallest("5:cpu,cpuacct:/\n4:memory:/a/b\n0::/\n", v2Mount("/") + v1Mount("/"), files),
    600,
  );
});

Deno.test("cgroup v1: a container sees its own limit, and that of its pod", () => {
  const find = (own: string, inherited: string) =>
    findSmallest("4:memory:/kubepods/pod/id\n", v1Mount("/kubepods/pod/id"), {
      "/cg/memory/memory.limit_in_bytes": own,
      "/cg/memory/memory.stat": `cache 1\nhierarchical_memory_limit ${inherited}hierarchical_memsw_limit 2\n`,
    });
  assertEquals([find("400\n", "400\n"), find(V1_UNLIMITED, "700\n")], [400, 700]);
});

Deno.test("another cgroup's limit is ignored, and a host may have none", () => {
  assertEquals(findSmallest("0::/ab\n", v2Mount("/a"), { "/cg/memory.max": "400\n" }), undefined);
  assertEquals(findSmallest("", "", {}), undefined);
});

slowTest(
  "without a shell, a node takes its memory limit from a variable, or says that it has none",
  async () => {
    const describe = async (limit: string) => {
      const module = import.meta.resolve("../../src/platform/host_info.ts");
      const program =
        `import { getProcessLimits } from "${module}"; console.log(getProcessLimits().memoryMessage)`;
      const { stdout, stderr } = await new Deno.Command(Deno.execPath(), {
        args: [
          "run",
          "--no-prompt",
          "--config",
          fileURLToPath(import.meta.resolve("../../deno.json")),
          "--allow-env=DRAFTY_*",
          `data:text/javascript,${encodeURIComponent(program)}`,
        ],
        env: { DRAFTY_MEMORY_LIMIT_BYTES: limit },
      }).output();
      return new TextDecoder().decode(stdout) + new TextDecoder().decode(stderr);
    };
    assertMatch(await describe("400000000"), /^has a memory limit of 400\.0 MB/);
    assertMatch(await describe("max"), /^has no memory limit/);
    assertMatch(await describe(""), /^could read no memory limit/);
    assertMatch(await describe("2Gi"), /DRAFTY_MEMORY_LIMIT_BYTES: expected .* got "2Gi"/);
  },
);
