/**
 * Checks that the output of `deno task build` is self-contained: it runs without a network or a Deno cache.
 */
import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { VERSION } from "../../../src/version.ts";
import { build } from "../../../tools/build.ts";
import { processProblem, testOnProcesses } from "../../support/registration.ts";

/** Runs a command in a network namespace that has only loopback. */
const WITHOUT_NETWORK = ["unshare", "--net", "sh", "-c", 'ip link set lo up; exec "$@"', "sh"];

const CONFIG = `[[nodes]]
id = 1
host = "127.0.0.1"
peer_port = 8001
client_port = 9001
`;
/** Starts a node, runs client commands against it, and stops it. */
const SERVE = `"$0" --node 1 >node.log 2>&1 & node=$!
"$0" client put colour green --timeout 60s && "$0" client get colour
cat /proc/$node/status >node.status
"$0" client lock l --timeout 60s -- cat /proc/self/status >program.status
kill $node; wait $node`;

testOnProcesses(
  "--version, help, a node, its client and the playground start without a network and without a cache",
  async () => {
    const folder = await Deno.makeTempDir({ prefix: "drafty-offline-" });
    const run = async (...command: string[]): Promise<string> => {
      const [program = "", ...args] = [...WITHOUT_NETWORK, ...command];
      const { success, stdout, stderr } = await new Deno.Command(program, {
        args,
        cwd: folder,
        clearEnv: true,
        env: { PATH: "/usr/sbin:/usr/bin:/sbin:/bin", HOME: await Deno.makeTempDir({ dir: folder }) },
      }).output();
      const [out, err] = [stdout, stderr].map((bytes) => new TextDecoder().decode(bytes));
      assertEquals(success, true, `${command.join(" ")}: ${out}${err}`);
      return out ?? "";
    };
    try {
      const program = `${folder}/drafty`;
      await build(program);
      await Deno.writeTextFile(`${folder}/cluster.toml`, CONFIG);
      assertEquals(await run(program, "--version"), `drafty ${VERSION}\n`);
      assertStringIncludes(await run(program, "help"), "serve");
      assertMatch(await run("sh", "-c", SERVE, program), /^OK\ngreen\n$/);
      const isScript = await run("head", "-c2", program) === "#!";
      const canBlock = await run("sh", "-c", "env --block-signal=USR1 echo yes || true") === "yes\n";
      assertEquals(blocksSigusr1(`${folder}/node.status`), isScript && canBlock);
      assertEquals(blocksSigusr1(`${folder}/program.status`), false);
      assertMatch(await run(program, "playground", "--dir", "site"), /^Wrote 15 files/);
    } finally {
      await Deno.remove(folder, { recursive: true });
    }
  },
  processProblem ?? await namespaceProblem(),
);

/** Reads a copy of /proc/PID/status. SIGUSR1 is signal 10, which is bit 9 of the mask. */
function blocksSigusr1(path: string): boolean {
  const mask = /^SigBlk:\s*(\w+)/m.exec(Deno.readTextFileSync(path))?.[1];
  return (BigInt(`0x${mask}`) & 1n << 9n) !== 0n;
}

async function namespaceProblem(): Promise<string | undefined> {
  const [program = "", ...args] = [...WITHOUT_NETWORK, "true"];
  const supported = await new Deno.Command(program, { args, stderr: "null" }).output().then(
    ({ success }) => success,
    () => false,
  );
  return supported ? undefined : "needs a network namespace: root, unshare and ip";
}
