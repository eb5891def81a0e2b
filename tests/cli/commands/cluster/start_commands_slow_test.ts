/**
 * `drafty bootstrap` and `drafty resume` against real nodes, the same through an embedded node, and the
 * exits of nodes that meet the wrong directories.
 */
import { assert, assertEquals, assertMatch, assertRejects, assertStringIncludes } from "@std/assert";
import { cpSync } from "node:fs";
import { formatVersionstamp } from "../../../../packraft/mod.ts";
import { FailedPreconditionError, RpcClient } from "../../../../src/client/mod.ts";
import { findQuestion } from "../../../../src/diagnostics/explain/questions.ts";
import { DenoFileSystem } from "../../../../src/platform/mod.ts";
import { RESUME_MARGIN } from "../../../../src/state_machine/mod.ts";
import { failureText, run, runWith, successText } from "../../../support/cli/capture.ts";
import { InProcessCluster } from "../../../support/in_process_cluster.ts";
import { testOnLoopback } from "../../../support/loopback.ts";
import { eventually } from "../../../support/waiting.ts";

const MANUAL = { settings: 'bootstrap = "manual"' };

function at({ servers }: InProcessCluster, timeout = "1m"): string[] {
  return ["--server", servers.map(({ host, port }) => `${host}:${port}`).join(), "--timeout", timeout];
}

/** Waits for a node's question, and returns a function that consents to it. */
async function awaitQuestion(cluster: InProcessCluster, node: number): Promise<() => Promise<boolean>> {
  const open = () => new RpcClient({ servers: [cluster.servers[node - 1]!], timeoutMs: 60_000 });
  using client = open();
  const { id } = await eventually("a question", 60_000, async () => findQuestion(await client.status()));
  return async () => {
    using client = open();
    return await client.consent(id);
  };
}

/** Runs a cluster until it has a write, and copies the directories of `nodes` to `copy-N`. */
async function writeAndCopy(cluster: InProcessCluster, ...nodes: number[]): Promise<void> {
  await cluster.startAll();
  successText(await run("put", "colour", "green", ...at(cluster)));
  successText(await run("status", "--wait", "healthy", ...at(cluster)));
  await Promise.all([1, 2, 3].map((node) => cluster.stop(node)));
  for (const node of nodes) {
    cpSync(`${cluster.directory}/${node}`, `${cluster.directory}/copy-${node}`, { recursive: true });
    Deno.chmodSync(`${cluster.directory}/copy-${node}`, 0o700);
  }
}

function startOnCopy(cluster: InProcessCluster, node: number) {
  return cluster.start(node, { dataDirectory: `${cluster.directory}/copy-${node}` });
}

testOnLoopback("bootstrap names a missing node, finishes a partial run, and is harmless later", async () => {
  await using cluster = new InProcessCluster(3, MANUAL);
  await Promise.all([cluster.start(1), cluster.start(2)]);
  assertMatch(failureText(await run("bootstrap", ...at(cluster, "1s")), 8), /no status from node 3 at/);
  await cluster.start(3);
  const [consent] = await Promise.all([1, 2, 3].map((node) => awaitQuestion(cluster, node)));
  assertMatch((await run("status", ...at(cluster))).out, /awaiting bootstrap.*Waiting for an operator/s);
  assertMatch(successText(await run("explain", ...at(cluster))), /the mounts.*run drafty bootstrap/s);
  assertMatch(failureText(await run("resume", "--yes", ...at(cluster)), 1), /no node has data/);
  assertEquals([await consent!(), await consent!()], [true, false]);

  assertEquals(successText(await run("bootstrap", ...at(cluster))), "bootstrapped a new cluster\n");
  assertStringIncludes(successText(await run("status", ...at(cluster))), "Healthy");
  const again = await run("bootstrap", "--json", ...at(cluster));
  assertEquals(JSON.parse(successText(again)), { ok: true, bootstrapped: false });
});

testOnLoopback(
  "a majority that was started as a new cluster waits for bootstrap, which suffices",
  async () => {
    await using cluster = new InProcessCluster(3, MANUAL);
    const [first] = await Promise.all([1, 2].map((node) => cluster.start(node, { newCluster: true })));
    await awaitQuestion(cluster, 1);
    assertEquals(await first!.bootstrap({ timeoutMs: 60_000 }), true);
    successText(await run("put", "colour", "green", ...at(cluster)));
    assertEquals(await first!.bootstrap(), false);
  },
);

testOnLoopback("bootstrap refuses with expected_uid, and needs the admin role", async () => {
  const folder = Deno.makeTempDirSync();
  await using cleanUp = new AsyncDisposableStack();
  cleanUp.defer(() => Deno.remove(folder, { recursive: true }));
  const settings = `${MANUAL.settings}\n[access]\ntokens = ${JSON.stringify(`${folder}/tokens.toml`)}`;
  await using cluster = new InProcessCluster(1, { settings });
  const { host, peerPort, clientPort } = cluster.address(1);
  const nodes = `[[nodes]]\nid = 1\nhost = "${host}"\npeer_port = ${peerPort}\nclient_port = ${clientPort}`;
  Deno.writeTextFileSync(`${folder}/open.toml`, `[cluster]\nid = "local"\n${settings}\n${nodes}`);
  const pinned = `[cluster]\nid = "local"\nexpected_uid = "${"ab".repeat(16)}"\n${nodes}`;
  Deno.writeTextFileSync(`${folder}/pinned.toml`, pinned);
  for (const role of ["admin", "write"]) {
    const { out } = await run("token", "add", role, "--role", role, "--config", `${folder}/open.toml`);
    Deno.writeTextFileSync(`${folder}/${role}`, out, { mode: 0o600 });
  }
  await cluster.start(1);
  const bootstrap = (config: string, role: string) =>
    run("bootstrap", "--config", `${folder}/${config}.toml`, "--token-file", `${folder}/${role}`);
  assertMatch(failureText(await bootstrap("open", "write"), 7), /admin/);
  assertMatch(failureText(await bootstrap("pinned", "admin"), 1), /expected_uid/);
  assertEquals(successText(await bootstrap("open", "admin")), "bootstrapped a new cluster\n");
});

testOnLoopback("resume shows the directories, and covers only the processes that it showed", async () => {
  await using cluster = new InProcessCluster(3);
  await writeAndCopy(cluster, 1, 2);
  await Promise.all([startOnCopy(cluster, 1), startOnCopy(cluster, 2), cluster.start(3)]);
  const answer = (prompt: () => Promise<string>) => runWith({ prompt }, "resume", ...at(cluster));

  const declined = await answer(() => Promise.resolve("no"));
  assertEquals(declined.exitCode, 1);
  assertMatch(
    declined.out,
    /1 +copy +3 +20.*2 +copy.*3 +original.*Any write after entry 3, of 20.* will be lost/s,
  );
  assertMatch(successText(await run("explain", ...at(cluster))), /the mounts.*run drafty resume/s);
  const copy = `${cluster.servers[0]!.host}:${cluster.servers[0]!.port}`;
  failureText(await run("get", "colour", "--stale", "--server", copy, "--timeout", "300ms"), 8);

  const outdated = await answer(async () => {
    await cluster.stop(2);
    await startOnCopy(cluster, 2);
    return "yes";
  });
  assertEquals([outdated.exitCode, outdated.err.includes("has restarted")], [1, true], outdated.err);
  await awaitQuestion(cluster, 1);

  assertMatch(successText(await answer(() => Promise.resolve("yes"))), /resumed the cluster\n$/);
  assertEquals(successText(await run("get", "colour", ...at(cluster))).trim(), "green");
  assertMatch(successText(await run("resume", ...at(cluster))), /nothing was changed/);
  assertEquals(declined.out.includes("handed out again"), false);
  const { version } = JSON.parse(successText(await run("put", "colour", "red", "--json", ...at(cluster))));
  assert(version > formatVersionstamp(RESUME_MARGIN), version);
});

testOnLoopback("an embedded node finishes a resume that reached only one of three copies", async () => {
  await using cluster = new InProcessCluster(3);
  await writeAndCopy(cluster, 1, 2, 3);
  const [first] = await Promise.all([1, 2, 3].map((node) => startOnCopy(cluster, node)));
  await assertRejects(() => first!.resume(() => false), FailedPreconditionError, "not confirmed");
  assert(await (await awaitQuestion(cluster, 1))());
  let shown: string[] = [];
  const isResumed = await first!.resume(({ nodes }) => {
    shown = nodes.map(({ directory }) => directory);
    return true;
  }, { timeoutMs: 60_000 });
  assertEquals([isResumed, shown], [true, ["resumed copy", "copy", "copy"]]);
});

testOnLoopback("copies resume unasked on a file system without birth times", async () => {
  await using cluster = new InProcessCluster(3);
  await writeAndCopy(cluster, 1, 2, 3);
  const { hasBirthTime } = DenoFileSystem.prototype;
  using cleanUp = new DisposableStack();
  cleanUp.defer(() => DenoFileSystem.prototype.hasBirthTime = hasBirthTime);
  DenoFileSystem.prototype.hasBirthTime = () => false;
  await Promise.all([1, 2, 3].map((node) => startOnCopy(cluster, node)));
  assertEquals(successText(await run("get", "colour", ...at(cluster))).trim(), "green");
  const { version } = JSON.parse(successText(await run("put", "colour", "red", "--json", ...at(cluster))));
  assert(version < formatVersionstamp(RESUME_MARGIN), "a reboot skips no versions");
});

testOnLoopback("a real node that meets a cluster of empty nodes says to check the mounts", async () => {
  await using cluster = new InProcessCluster(3);
  await writeAndCopy(cluster);
  await Promise.all([1, 2, 3].map((node) => startOnCopy(cluster, node))); // these paths do not exist
  successText(await run("status", "--wait", "healthy", ...at(cluster)));
  await cluster.stop(1);
  const { error } = await (await cluster.start(1)).exited;
  assertEquals(error?.code, "foreignCluster");
  assertMatch(error!.message, /check the data path and the mounts.*keep every directory/);
});

testOnLoopback("a node that was readmitted on another directory says to look for it", async () => {
  await using cluster = new InProcessCluster(3);
  await writeAndCopy(cluster);
  await Promise.all([startOnCopy(cluster, 1), cluster.start(2), cluster.start(3)]);
  successText(await run("status", "--wait", "healthy", ...at(cluster)));
  await Promise.all([1, 2, 3].map((node) => cluster.stop(node)));
  const [first] = await Promise.all([cluster.start(1), cluster.start(2)]);
  await eventually("node 1 to notice", 60_000, () => cluster.log.count({ event: "superseded" }) > 0);
  await startOnCopy(cluster, 3);
  const { error } = await first.exited;
  assertEquals(error?.code, "supersededDirectory");
  assertMatch(error!.message, /check the data path and the mounts, and look for that directory/);
});

testOnLoopback("the node with the writes that adopt lost exits as contradicted", async () => {
  await using cluster = new InProcessCluster(3);
  await writeAndCopy(cluster, 1, 2);
  const writeTwice = async (value: string) => {
    for (const key of ["a", "b"]) successText(await run("put", key, value, ...at(cluster)));
  };
  await Promise.all([cluster.start(1), cluster.start(3)]);
  await writeTwice("late");
  await Promise.all([cluster.stop(1), cluster.stop(3)]);
  for (const node of [1, 2]) successText(await run("adopt", `${cluster.directory}/copy-${node}`, "--yes"));
  await Promise.all([1, 2].map((node) => startOnCopy(cluster, node)));
  await writeTwice("on the copies");
  const { error } = await (await cluster.start(3)).exited;
  assertEquals(error?.code, "contradicted");
  assertMatch(error!.message, /adopt.*mounts.*has the writes that they lost/);
});
