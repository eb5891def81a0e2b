/**
 * The systemd sections of the deployment guide.
 *
 * @module
 */
import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { assertQuota, ClusterChecker, measureIdleMegabytes, MEMORY_LIMIT_BYTES } from "./checks.ts";
import { type Host, HOST_NAMES, type Lab, readGuide, SED_NEXT_RELEASE } from "./lab.ts";

const PRIORITIES: Record<string, string> = { error: "3", warn: "4", info: "6" };

/** Returns the idle nodes' memory in MB. */
export async function followSystemdGuide(lab: Lab, workstation: Host): Promise<number[]> {
  const hosts = new Map<number, Host>();
  const cluster = new ClusterChecker(workstation, ["host1:9001", "host2:9001"]);
  const waitUntilHealthy = () => cluster.drafty("status --wait healthy");
  const copy = (path: string, host: Host) =>
    lab.sandbox.run(`cp -a ${workstation.home}/drafty-cluster/${path} ${host.home}`);
  const forNode = (id: number, block: string) => block.replace("node-1", `node-${id}`);
  /** Checks that `install` fails without Deno, and then prepares the host for it. */
  async function createHost(id: number, install: string): Promise<Host> {
    const host = await lab.startServer(id);
    hosts.set(id, host);
    await copy(`node-${id}`, host);
    await host.run("cp -r /mnt/source/deploy /mnt/bin/drafty .");
    assertMatch(await host.run(`! ${install.trim()} 2>&1`), /needs Deno.*cannot run drafty/s);
    await host.runAsRoot(`
      [ -z "$(ls /usr/local/bin)" ]
      cp /mnt/bin/deno /usr/local/bin
      mkdir /etc/systemd/system/drafty.service.d
      printf '[Service]\\nMemoryMax=${MEMORY_LIMIT_BYTES}\\n' > /etc/systemd/system/drafty.service.d/memory.conf`);
    return host;
  }

  // Node 1 listens on its name, which resolves only after it has started.
  await workstation.run(`
    drafty init --hosts host1,host2,host3
    cd drafty-cluster/admin; sed -i /^listen/d ../node-1/cluster.toml`);
  const [install, bootstrap] = readGuide("systemd", 2);
  for (const id of [1, 2, 3]) await createHost(id, forNode(id, install));
  // Together, as under Compose, because memory depends on a node's age.
  await Promise.all([...hosts].map(([id, host]) => host.run(forNode(id, install))));
  const first = hosts.get(1)!;
  await first.until("journalctl -u drafty -p warning | grep awaiting_address");
  lab.sandbox.setHostNames(HOST_NAMES);
  await workstation.run(bootstrap!);
  const idleMegabytes = await measureIdleMegabytes([...hosts.values()]);
  await checkJournal(first);

  await cluster.underWrites(async () => {
    await checkRestarts(first);
    await waitUntilHealthy();
    const [create, installNew, ...changes] = readGuide("Replace a host", 4);
    await lab.destroy("host3");
    hosts.delete(3);
    await workstation.run(create);
    await (await createHost(4, installNew!)).run(installNew!);
    for (const change of changes) await workstation.run(change);
    await cluster.assertVoters(1, 2, 4);
    // Host 2 keeps the outdated list of nodes, which must work too.
    await copy("admin/cluster.toml", first);
    await first.run("sudo cp cluster.toml /etc/drafty");
    // Now under the same name. The host that joined must resync without a token.
    await lab.destroy("host4");
    await (await createHost(4, installNew!)).run(installNew!);
    await waitUntilHealthy();
    await hosts.get(4)!.runAsRoot(
      `! grep -rF ${(await workstation.run("cat admin.token")).trim()} /etc/drafty /home`,
    );

    await copy("admin/admin.token", first);
    await first.run(readGuide("Schedule backups")[0]);

    const [backUp, upgrade, writeSnapshot] = readGuide("Upgrade under systemd", 3);
    await workstation.run(backUp);
    for (const [id, host] of hosts) {
      await host.runAsRoot("echo '# rotated' >> /etc/drafty/tokens.toml");
      await host.run(`${SED_NEXT_RELEASE} drafty; touch node-${id}/tokens.toml`);
      await host.run(forNode(id, upgrade!));
      await host.runAsRoot("grep rotated /etc/drafty/tokens.toml");
      await waitUntilHealthy();
      if (host === first) {
        await workstation.run(writeSnapshot!);
        await host.run("sudo systemctl restart drafty");
        await waitUntilHealthy();
      }
    }
    await cluster.assertUpgraded();
  });

  await first.runAsRoot(`
    systemctl is-active drafty-backup.timer
    systemctl start drafty-backup
    install -o user "$(ls -t /var/lib/drafty-backup/???.backup | head -1)" ~user/shop.backup`);
  const [moveAside, restore, addMembers] = readGuide("Restore under systemd", 3);
  await first.run(moveAside);
  await cluster.drafty("put after-the-backup discarded"); // waits for a leader among the other two
  await assertRejects(() => first.run(restore!), Error, "is running on nodes 2 and 4");
  for (const host of hosts.values()) if (host !== first) await host.run(moveAside);
  await first.run(restore!);
  for (const host of hosts.values()) await host.run("sudo systemctl start drafty");
  await workstation.run(addMembers!);
  await cluster.assertVoters(1, 2, 4);
  await cluster.assertIntact();
  for (const { name } of hosts.values()) await lab.destroy(name);
  return idleMegabytes;
}

async function checkJournal(host: Host): Promise<void> {
  const journal = await host.runAsRoot("journalctl --all -o json _SYSTEMD_UNIT=drafty.service");
  const records = journal.trim().split("\n").map((line) => JSON.parse(line));
  for (const { MESSAGE, PRIORITY, SYSLOG_IDENTIFIER } of records) {
    assertEquals([SYSLOG_IDENTIFIER, PRIORITY], ["drafty", PRIORITIES[JSON.parse(MESSAGE).level]], MESSAGE);
  }
  assertQuota(records.map(({ MESSAGE }) => MESSAGE).join());
}

/** Crashes never end the restarts, although systemd's default is five starts in 10 s. A configuration error does. */
async function checkRestarts(host: Host): Promise<void> {
  await host.runAsRoot(`
    until [ $(systemctl show drafty -P NRestarts) -ge 8 ]; do
      [ $(systemctl show drafty -P ActiveState) != failed ]
      systemctl kill --kill-whom=main -s KILL drafty || true
      sleep 0.1
    done
    echo DRAFTY_CONFIG=missing.toml >> /etc/drafty/node; systemctl restart drafty`);
  await host.until("systemctl is-failed drafty; journalctl -t drafty -p err | grep missing.toml");
  await host.runAsRoot("sed -i /missing/d /etc/drafty/node; systemctl start drafty");
}
