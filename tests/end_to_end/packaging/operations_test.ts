/**
 * Follows the operating guides through a cluster's life. Each host has its own network
 * namespace, and every documented command runs as a non-root user. `ssh` and `scp` are replaced by local equivalents.
 */
import { assertEquals, assertMatch, assertNotMatch } from "@std/assert";
import { shellLine, writeBundle } from "../../support/processes/program.ts";
import { testOnProcesses } from "../../support/registration.ts";
import { readShellBlocks, Sandbox, sandboxProblem } from "../../support/processes/sandbox.ts";

const UID = 900;
const HOSTS = [1, 2, 3, 4, 5, 6, 7].map((host) => `host${host}`);
const REMOTE_COMMANDS = String.raw`
  ssh() (cd "$HOME/$1"; shift; sh -c "$*")
  scp() { cp $(echo "$@" | sed -E "s|(host.):|$HOME/\1/|"); }`;

testOnProcesses("the operating guides set up, restore, resize and rotate a secure cluster", async () => {
  await using sandbox = await Sandbox.create();
  sandbox.setHostNames(HOSTS);
  await writeBundle(`${sandbox.directory}/local/bin/drafty.js`);
  await sandbox.run(String.raw`
    printf '#!/bin/sh\nexec deno run --quiet -A "$0.js" "$@"' > local/bin/drafty
    chmod 755 . local/bin/drafty
    install -d -o ${UID} home ${HOSTS.map((host) => `home/${host}`).join(" ")}`);

  let profile = "";
  const asOperator = (script: string) =>
    `unshare -m sh -ec 'mount --bind hosts /etc/hosts; exec "$@"' - ` +
    `setpriv --reuid ${UID} --regid ${UID} --clear-groups env -i -C home HOME="$PWD/home" PATH="$PATH" ` +
    shellLine(["bash", "-eo", "pipefail", "-c", `${REMOTE_COMMANDS}\n${profile}${script}`]);
  const run = (script: string) => sandbox.run(asOperator(script));
  const until = (script: string) => sandbox.until(asOperator(script));
  const spawn = (command: string) => sandbox.spawn(`exec ${asOperator(`exec ${command}`)}`);
  const nodes = new Map<number, Deno.ChildProcess>();

  /** Runs a section's commands. Those that end in "# on hostN" run there. */
  async function follow(guide: string, heading: string, edit = (block: string) => block): Promise<void> {
    console.log(`${guide}.md: ${heading}`);
    const script = readShellBlocks(guide, heading).map(edit).join("\n").replaceAll("\\\n", "")
      .replaceAll(/drafty member \w+/g, "$& --timeout 1m"); // for busy machines
    for (const part of script.split(/^(.*# on host\d)$/m).filter((part) => part.trim() !== "")) {
      const host = Number(/# on host(\d)$/.exec(part)?.[1] ?? 0);
      const container = {
        host,
        command: ["sh", "-c", `exec ${part}`],
        env: { HOME: "/home" },
        user: `${UID}:${UID}`,
        cwd: "/home",
        mounts: [{ source: `home/host${host}`, target: "/home" }],
      };
      if (host === 0) await run(part);
      else if (part.startsWith("drafty serve")) nodes.set(host, sandbox.start(container));
      else await sandbox.runContainer(container);
    }
  }
  const forNode = (id: number) => (block: string) => block.replaceAll("4", `${id}`);
  async function kill(child: Deno.ChildProcess): Promise<void> {
    child.kill("SIGKILL");
    assertEquals((await child.status).signal, "SIGKILL");
  }
  async function destroy(host: number): Promise<void> {
    await kill(nodes.get(host)!);
    await run(`rm -r ~/host${host}/*`);
  }
  // The load overwrites its keys during the backup; backup_test.ts checks the consistency of such keys.
  const readDigest = () => run(`drafty export --all - --timeout 1m | grep '"key":"fixed-' | sha256sum`);
  /** A learner is promoted only if its whole state digest matches the leader's. */
  async function assertIntact(...voters: number[]): Promise<void> {
    await until(`[ "$(drafty member list | awk '/voter/ { print $1 }' | xargs)" = "${voters.join(" ")}" ]`);
    await run("drafty status --wait healthy --timeout 1m");
    assertEquals(await readDigest(), digest);
  }

  const dev = spawn("drafty dev --data dev");
  await run("drafty put colour green --timeout 1m");
  assertNotMatch(await run("drafty explain"), /node [23]/i);
  await kill(dev);
  await follow("security", "Issue certificates");
  const [, mkdir, serve] = readShellBlocks("security", "Least privilege")[0]!.split("\n");
  await run(`cp ../local/bin/drafty.js .; ${mkdir}`);
  const restricted = spawn(serve!);
  await until("curl -f http://127.0.0.1:9101/healthz");
  await kill(restricted);

  await follow("running", "Bootstrap a cluster");
  profile = readShellBlocks("membership", "Membership changes").join("");
  await run(`seq 2000 | sed 's/.*/{"key":"fixed-&","value":"&"}/' > keys; drafty import keys --timeout 1m`);
  const digest = await readDigest();

  const load = spawn("drafty bench --put --inflight 4 --seconds 600 --server host1:9001");
  await until("drafty export - | grep -c bench-");
  await follow("backup", "Take a backup", (block) => block.replace("127.0.0.1:9002", "host2:9001"));
  await kill(load);
  for (const host of [1, 2, 3]) await destroy(host);
  await run("rm -r ../node-*");
  await follow("backup", "Restore onto new hosts");
  await assertIntact(1, 2, 3);

  await destroy(3);
  await follow("membership", "With the same ID");
  await assertIntact(1, 2, 3);

  for (const id of [4, 5]) await follow("membership", "Add a member", forNode(id));
  await assertIntact(1, 2, 3, 4, 5);
  for (const id of [4, 5]) {
    await follow("membership", "Remove a member", forNode(id));
    assertEquals((await nodes.get(id)!.status).code, 7);
  }
  await assertIntact(1, 2, 3);

  await follow("security", "Security");
  await until("drafty list shop/ --count --token-file shop.token");
  await follow("security", "Create and revoke tokens");
  await run(`
    cp -p operator.token old.token; cp tls/ca.pem old.pem
    for n in 1 2 3; do scp -p tokens.toml host$n:node-$n/; done`);
  await until("for n in 1 2 3; do drafty status --node $n --token-file operator.token; done");
  const elect = spawn(
    "drafty elect job --token-file operator.token -- sh -c 'until [ -e stop ]; do sleep 1; done'",
  );
  await until("drafty locks | grep held");
  const holder = await run("drafty locks --timeout 1m");
  for (const heading of ["Rotate a token", "Rotate the CA"]) {
    await follow("security", heading, (block) => `${block}sleep 2`);
  }
  const ttlElapsed = spawn("sleep 10").status;
  assertMatch(await run("! drafty status --token-file old.token --json 2>&1"), /unauthenticated/);
  assertMatch(await run("! drafty status --ca old.pem 2>&1"), /certificate/);
  await sandbox.until("grep authentication_failed log");
  // At least one transfer makes `elect` reconnect, which needs the new CA.
  await until("drafty member transfer 1");
  // The leader aborts a transfer after one election timeout, regardless of --timeout.
  await until(readShellBlocks("membership", "Transfer leadership").join(""));

  await kill(nodes.get(3)!);
  await run("mv ~/host3/node-3 ~/host7");
  await follow("membership", "Change a member's address");
  await assertIntact(1, 2, 3);
  await until("curl -f --cacert tls/ca.pem https://host7:9101/readyz");

  await destroy(7);
  await follow("membership", "Add a member", forNode(6));
  await until("drafty member list | grep host6 | grep voter");
  await follow("membership", "With a new ID");
  // Later starts need no token, even if --join stays in a unit's environment.
  await kill(nodes.get(6)!);
  await follow(
    "membership",
    "Add a member",
    (block) => forNode(6)(block.slice(block.indexOf("drafty serve"))).replace(/--token-file \S+/, ""),
  );
  await assertIntact(1, 2, 6);

  await ttlElapsed;
  assertEquals(await run("drafty locks --timeout 1m; touch stop"), holder);
  assertEquals((await elect.status).code, 0);
}, sandboxProblem("bash", "setpriv"));
