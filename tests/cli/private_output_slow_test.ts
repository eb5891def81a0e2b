/** The modes of the files that commands write, under a permissive umask. */
import { assertEquals } from "@std/assert";
import { StoreCluster } from "../support/client/store_cluster.ts";
import { programCommand, shellLine } from "../support/processes/program.ts";
import { testOnProcesses } from "../support/registration.ts";

testOnProcesses("a file that gets a token, a value or an export is private", async () => {
  await using cluster = new StoreCluster();
  const folder = await Deno.makeTempDir({ prefix: "drafty-test-" });
  try {
    const { program, args } = programCommand([]);
    const server = `--server ${cluster.addresses[0]} --timeout 1m`;
    const script = `set -e; umask 022; drafty() { ${shellLine([program, ...args])} "$@"; }
      drafty put a b ${server} > log
      drafty get a --out value ${server}
      echo old > existing; drafty get a --out existing ${server}
      drafty export ${server} > export
      drafty token add shop --role read > added
      drafty token rotate shop > rotated`;
    const { success, stderr } = await new Deno.Command("sh", { args: ["-c", script], cwd: folder }).output();
    assertEquals(success, true, new TextDecoder().decode(stderr));
    const getMode = (name: string) => (Deno.statSync(`${folder}/${name}`).mode! & 0o777).toString(8);
    assertEquals(["log", "value", "existing", "export", "added", "rotated"].map(getMode), [
      "644",
      "600",
      "600",
      "600",
      "600",
      "600",
    ]);
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
});
