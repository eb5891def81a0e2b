/**
 * Runs the command of the systemd unit in `deploy/`, which grants only the permissions from `drafty
 * permissions`.
 */
import { assertEquals, assertMatch } from "@std/assert";
import { V8_FLAGS } from "../../../src/cli/self.ts";
import { RpcClient } from "../../../src/client/mod.ts";
import { freePorts } from "../../../src/runtime/deno/net/free_ports.ts";
import { writeBundle } from "../../support/processes/program.ts";
import { PERMISSIONS } from "../../../tools/permissions.ts";
import { testOnProcesses } from "../../support/registration.ts";
import { tidyTest } from "../../support/source_files.ts";

const ROOT = new URL("../../../", import.meta.url);
const HOST = "127.0.0.1";

testOnProcesses("the service runs a node with minimal permissions", () => runService());

testOnProcesses("the service works with a symlinked data directory", async () => {
  await runService({ isLinked: true });
});

/** Starts the service, exercises it and stops it. */
async function runService({ isLinked = false } = {}): Promise<void> {
  const unit = await Deno.readTextFile(new URL("deploy/drafty.service", ROOT));
  const [, command = ""] = /^ExecStart=\/bin\/sh -c '(.*)'$/m.exec(unit) ?? [];
  const temp = await Deno.makeTempDir({ prefix: "drafty-service-" });
  const [peerPort = 0, clientPort = 0, httpPort = 0] = freePorts(HOST, 3);
  try {
    await writeBundle(`${temp}/drafty.js`);
    await Deno.mkdir(`${temp}/${isLinked ? "volume" : "data"}`, { mode: 0o700 });
    if (isLinked) await Deno.symlink("volume", `${temp}/data`);
    await Deno.writeTextFile(
      `${temp}/cluster.toml`,
      `[[nodes]]\nid = 1\nhost = "${HOST}"\npeer_port = ${peerPort}\nclient_port = ${clientPort}\nhttp_port = ${httpPort}\n`,
    );
    await Deno.mkdir(`${temp}/cgroups/db.slice/drafty.service`, { recursive: true });
    await Deno.writeTextFile(`${temp}/cgroup`, "0::/db.slice/drafty.service\n");
    await Deno.writeTextFile(`${temp}/cgroups/db.slice/memory.max`, "600000000\n");
    await Deno.writeTextFile(`${temp}/cgroups/db.slice/drafty.service/memory.max`, "max\n");
    const here = command.replace("/proc/self/cgroup", `${temp}/cgroup`).replaceAll(
      "/sys/fs/cgroup",
      `${temp}/cgroups`,
    ).replaceAll("/usr/local/lib/", `${temp}/`).replaceAll(
      "/var/lib/drafty",
      `${temp}/data`,
    )
      .replaceAll("deno run", `'${Deno.execPath()}' run`);
    const node = new Deno.Command("/bin/sh", {
      args: ["-c", here],
      cwd: temp,
      env: { DRAFTY_NODE: "1" },
      stdin: "null",
      stdout: "null",
      stderr: "piped",
    }).spawn();
    const log = new Response(node.stderr).text();
    {
      using client = new RpcClient({
        servers: [{ host: HOST, port: clientPort }],
        timeoutMs: 30_000,
      });
      await client.put("key", "value");
      const page = await fetch(`http://${HOST}:${httpPort}/`, { headers: { accept: "text/html" } });
      assertMatch(await page.text(), /<html/);
      const metrics = await fetch(`http://${HOST}:${httpPort}/metrics`);
      assertMatch(await metrics.text(), /^drafty_\w+_bucket\{.*le="\+Inf"\} [1-9]/m);
    }
    node.kill("SIGTERM");
    assertEquals((await node.status).code, 0, await log);
    assertMatch(await log, /has a memory limit of 600000000 B/);
  } finally {
    await Deno.remove(temp, { recursive: true });
  }
}

testOnProcesses("a node revokes the permissions it does not need", async () => {
  const program = `
    import { revokePermissions } from "${new URL("src/cli/commands/serve/node_permissions.ts", ROOT)}";
    revokePermissions({ hasConsole: false });
    const names = ["run", "ffi", "env", "import", "net", "read", "write"];
    console.log(names.filter((name) => Deno.permissions.querySync({ name }).state === "granted").join());`;
  const { stdout } = await new Deno.Command(Deno.execPath(), {
    args: ["eval", "--no-check", "--ext=ts", program],
    env: { NO_COLOR: "1" },
  }).output();
  assertEquals(new TextDecoder().decode(stdout).trim(), "net,read,write");
});

tidyTest("the service has the same V8 flags as the build", () => {
  const unit = Deno.readTextFileSync(new URL("deploy/drafty.service", ROOT));
  assertEquals(/--v8-flags=[^;]+/.exec(unit)?.[0], V8_FLAGS);
});

tidyTest("the tasks run drafty with the same permissions as the build", () => {
  const { tasks } = JSON.parse(Deno.readTextFileSync(new URL("deno.json", ROOT)));
  for (const name of ["demo", "start"]) {
    const [command] = tasks[name].command.replaceAll("'", "").split(" drafty.ts");
    assertEquals(command, `deno run ${PERMISSIONS.join(" ")}`, name);
  }
});
