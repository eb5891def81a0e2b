/** Validates the files in `deploy/` and runs them, and the deployment guide's commands, without an engine. */
import { assert, assertEquals, assertNotMatch } from "@std/assert";
import { shellLine, writeBundle } from "../../support/processes/program.ts";
import { testOnProcesses } from "../../support/registration.ts";
import { CHECKOUT, type Container, readShellBlocks, Sandbox, sandboxProblem } from "./sandbox.ts";

/** The values of the lines that start with `prefix`. */
function readDirectives(file: string, prefix: string): string[] {
  const lines = Deno.readTextFileSync(`${CHECKOUT}${file}`).split("\n");
  return lines.filter((line) => line.startsWith(prefix)).map((line) => line.slice(prefix.length));
}

function parseVariables(assignments: string[]): Record<string, string> {
  return Object.fromEntries(assignments.map((assignment) => assignment.split("=")));
}

const readGuide = (heading: string) => readShellBlocks("deployment", heading);

/** Runs the Dockerfile's build command, and returns the image's settings. */
async function buildImage(sandbox: Sandbox) {
  const read = (instruction: string) => readDirectives("deploy/Dockerfile", `${instruction} `);
  await sandbox.run(`
    mkdir context
    (cd "$CHECKOUT"; tar -c ${readDirectives(".dockerignore", "!").join(" ")}) | tar -xC context
    cd context
    ${read("RUN")[0]!.replace("/usr/local", "../local")}`);
  return {
    entrypoint: JSON.parse(read("ENTRYPOINT")[0]!) as string[],
    args: JSON.parse(read("CMD")[0]!) as string[],
    env: { DENO_DIR: "/deno-dir/", ...parseVariables(read("ENV")) }, // the base image sets DENO_DIR
    user: read("USER")[0]!,
    createVolume: (path: string) => sandbox.run(read("RUN")[1]!.replace("/data", path)),
  };
}

/** Stops the nodes, runs the scripts that a restore section passes to `sh -c`, and starts the nodes again. */
async function followRestore(
  sandbox: Sandbox,
  heading: string,
  backup: string,
  containers: Container[],
  running: Deno.ChildProcess[],
): Promise<Deno.ChildProcess[]> {
  for (const node of running) node.kill("SIGKILL");
  await Promise.all(running.map(({ status }) => status));
  const [moveAside, restore, addMembers] = readGuide(heading).join("").match(/(?<= -c ')[^']*/g)!;
  const run = async (container: Container, script: string, input = "/dev/null") => {
    await sandbox.run(`install -m 644 ${input} local/input`);
    await sandbox.runContainer({
      ...container,
      host: 9,
      command: ["sh", "-ec", `exec </usr/local/input; ${script}`],
    });
  };
  for (const container of containers) await run(container, moveAside);
  await run(containers[0]!, restore!, backup);
  const nodes = containers.map((container) => sandbox.start(container));
  if (addMembers !== undefined) {
    await run(containers[0]!, addMembers, "admin.token");
    for (const { host } of containers) await sandbox.until(`curl -fk https://10.0.0.${host}:9101/readyz`);
  }
  return nodes;
}

testOnProcesses(
  "the Compose file starts a healthy cluster that runs drafty lock, and is restored",
  async () => {
    await using sandbox = await Sandbox.create();
    const image = await buildImage(sandbox);
    await sandbox.run(readGuide("Create credentials")[0]!);
    const [chown, , status] = readGuide("Docker Compose")[0]!.split("\n");
    await sandbox.run(chown!.replace("sudo ", ""));
    const services: Record<string, {
      environment: Record<string, string>;
      volumes: { source: string; target: string; read_only?: boolean }[];
    }> = JSON.parse(
      await sandbox.run('cp "$CHECKOUT/deploy/compose.yaml" .; docker-compose config --format json'),
    )
      .services;
    sandbox.setHostNames(Object.keys(services));
    const containers = Object.values(services).map(({ environment, volumes }, at) => ({
      host: at + 1,
      command: [...image.entrypoint, ...image.args],
      env: { ...image.env, ...environment },
      user: image.user,
      mounts: volumes.map((volume) => ({ ...volume, readOnly: volume.read_only })),
    }));
    for (const { mounts } of containers) await image.createVolume(mounts[0]!.source);
    const nodes = containers.map((container) => sandbox.start(container));
    await sandbox.runContainer({
      ...containers[0]!,
      host: 9,
      env: { ...containers[0]!.env, DRAFTY_TOKEN: (await sandbox.run("cat admin.token")).trim() },
      command: [
        "sh",
        "-ec",
        `${
          status!.split(" node1 ")[1]
        }; drafty lock job -- drafty put colour green --timeout 1m; drafty backup /data/saved`,
      ],
    });
    await followRestore(sandbox, "Restore under Compose", "data1/saved", containers, nodes);
    assertEquals(
      await sandbox.run(
        'curl -fk -H "Authorization: Bearer $(cat admin.token)" https://10.0.0.3:9101/v1/kv/colour',
      ),
      "green",
    );
  },
  sandboxProblem("docker-compose"),
);

interface PodSpec {
  securityContext: { runAsUser: number; runAsGroup: number; fsGroup: number };
  volumes: { name: string; secret?: { secretName: string; defaultMode: number } }[];
  containers: [{
    command?: string[];
    args?: string[];
    env: { name: string; value?: string; valueFrom?: { fieldRef: { fieldPath: string } } }[];
    volumeMounts: { name: string; mountPath: string; readOnly?: boolean }[];
  }];
}

/** Applies the manifests as the guide does, and returns a getter for the stored objects. */
async function applyManifests(sandbox: Sandbox) {
  await sandbox.run(`
    cp -r "$CHECKOUT/deploy/kubernetes" .
    echo test,admin,1,system:masters > users.csv
    kubectl config set-cluster test --server=https://127.0.0.1:6443 --insecure-skip-tls-verify
    kubectl config set-credentials admin --token=test
    kubectl config set-context test --cluster=test --user=admin
    kubectl config use-context test`);
  const servers = [
    "exec etcd >/dev/null 2>&1",
    `exec kube-apiserver --etcd-servers=http://127.0.0.1:2379 --cert-dir=apiserver --token-auth-file=users.csv \
      --advertise-address=10.0.0.254 --service-cluster-ip-range=10.96.0.0/24 --service-account-issuer=https://test \
      --service-account-key-file=tls/node-1.pem --service-account-signing-key-file=tls/node-1.key`,
  ].map((script) => sandbox.spawn(script));
  await sandbox.until("curl -fk -H 'Authorization: Bearer test' https://127.0.0.1:6443/readyz");
  await sandbox.run(readGuide("Kubernetes")[0]!);
  await sandbox.run(`kubectl -n drafty create serviceaccount default
    kubectl apply --warnings-as-errors --dry-run=server -f "$CHECKOUT/deploy/volume-pod.yaml"`);
  const { items } = JSON.parse(
    await sandbox.run("kubectl -n drafty get statefulset,cronjob,service,secret -o json"),
  );
  for (const server of servers) server.kill("SIGKILL");
  return (kind: string, name: string) =>
    items.find((item: { kind: string; metadata: { name: string } }) =>
      item.kind === kind && item.metadata.name === name
    );
}

testOnProcesses(
  "the Kubernetes pods start, survive fsGroup and swapped addresses, and are backed up and restored",
  async () => {
    await using sandbox = await Sandbox.create();
    const image = await buildImage(sandbox);
    await sandbox.run(readGuide("Create credentials")[0]!);
    const get = await applyManifests(sandbox);

    /** Prepares the volumes as the kubelet does, with the stricter `fsGroupChangePolicy: Always`. */
    async function preparePod(pod: string, host: number, spec: PodSpec): Promise<Container> {
      const { containers: [container], securityContext: { runAsUser, runAsGroup, fsGroup } } = spec;
      for (const { name } of container.volumeMounts) {
        const secret = spec.volumes.find((volume) => volume.name === name)?.secret;
        const steps = secret === undefined
          ? ["mkdir -p lost+found", "chmod -R ug+rw .", "find . -type d -exec chmod g+xs {} +"]
          : Object.entries(get("Secret", secret.secretName).data).map(([key, value]) =>
            `mkdir -p ..1; ln -sfn ..1 ..data; ln -sf ..data/${key} .
          echo ${value} | base64 -d > ${key}; chmod ${secret.defaultMode.toString(8)} ${key}`
          );
        await sandbox.run(
          `mkdir -p ${pod}/${name}; cd ${pod}/${name}\n${steps.join("\n")}\nchgrp -R ${fsGroup} .`,
        );
      }
      const env = container.env.map((
        { name, value, valueFrom },
      ) => [name, valueFrom?.fieldRef.fieldPath === "metadata.name" ? pod : value]);
      return {
        host,
        command: [...container.command ?? image.entrypoint, ...container.args ?? []],
        env: { ...image.env, ...Object.fromEntries(env) },
        user: `${runAsUser}:${runAsGroup}`,
        mounts: container.volumeMounts.map(({ name, mountPath, readOnly }) => ({
          source: `${pod}/${name}`,
          target: mountPath,
          readOnly,
        })),
      };
    }

    const { podManagementPolicy, serviceName, template: { spec } } = get("StatefulSet", "drafty").spec;
    // Without either of these, a first start would deadlock on readiness.
    assertEquals(podManagementPolicy, "Parallel");
    assert(get("Service", serviceName).spec.publishNotReadyAddresses);
    const start = async (ordinal: number, host: number) =>
      sandbox.start(await preparePod(`drafty-${ordinal}`, host, spec));
    const publish = (...ordinals: number[]) =>
      sandbox.setHostNames(
        ordinals.map((ordinal) => `drafty-${ordinal}.${serviceName}.drafty.svc drafty-client.drafty.svc`),
      );
    const probe = async (kind: string, ...hosts: number[]) => {
      const { scheme, port, path } = spec.containers[0][`${kind}Probe`].httpGet;
      for (const host of hosts) await sandbox.until(`curl -fkm 5 ${scheme}://10.0.0.${host}:${port}${path}`);
    };

    const pods = [await start(0, 1), await start(1, 2), await start(2, 3)];
    await probe("startup", 1, 2, 3);
    await probe("liveness", 1, 2, 3);
    publish(0, 1, 2);
    await probe("readiness", 1, 2, 3);

    for (const pod of pods.slice(1)) {
      pod.kill("SIGTERM");
      assertEquals((await pod.status).code, 0);
    }
    await sandbox.run("sleep 1.6"); // an earlier chmod would be within the tolerance of the ctime check
    publish(0, 2, 1);
    pods[1] = await start(1, 3);
    await probe("readiness", 3); // needs the restarted node's vote
    pods[2] = await start(2, 2);
    await probe("readiness", 1, 2, 3);
    assertNotMatch(sandbox.log, /"files_restored"/);

    const job = get("CronJob", "drafty-backup").spec.jobTemplate.spec.template.spec;
    await sandbox.runContainer(await preparePod("job", 9, job));
    await sandbox.run("drafty check job/backups/???.backup");
    const containers = await Promise.all(
      [1, 3, 2].map((host, ordinal) => preparePod(`drafty-${ordinal}`, host, spec)),
    );
    await followRestore(sandbox, "Restore under Kubernetes", "job/backups/???.backup", containers, pods);
  },
  sandboxProblem("kube-apiserver", "kubectl", "etcd"),
);

testOnProcesses("systemd-analyze accepts the units", async () => {
  await using sandbox = await Sandbox.create();
  assertEquals(await sandbox.run('systemd-analyze verify "$CHECKOUT"/deploy/drafty* 2>&1'), "");
}, sandboxProblem("systemd-analyze"));

testOnProcesses(
  "the units wait for a late name, keep newer tokens, are restored, replace a host without restarts, and take a backup",
  async () => {
    await using sandbox = await Sandbox.create();
    await writeBundle(`${sandbox.directory}/drafty.js`);
    await sandbox.run(String.raw`
    printf '#!/bin/sh\nexec deno run -A "%s/drafty.js" "$@"' "$PWD" > local/bin/drafty
    chmod +x local/bin/drafty
    drafty init --hosts host1,host2,host3
    mv drafty-cluster/* .
    sed -i /^listen/d node-1/cluster.toml
    cp -r "$CHECKOUT/deploy" admin/admin.token .`);
    const installer = Deno.readTextFileSync(`${CHECKOUT}deploy/install.sh`).replace(
      '$(dirname "$0")',
      "deploy",
    );
    /** Runs a script with the host's files in a folder, and without creating a user or calling systemd. */
    const runOnHost = (host: number, script: string) =>
      sandbox.run(
        `useradd() { :; }; systemctl() { :; }; installer() {\n${installer}}; mkdir -p /etc/systemd/system\n${script}`
          .replaceAll("sudo ", "").replace("deploy/install.sh", "installer").replaceAll("/usr/local", "local")
          .replaceAll("/etc/", `host${host}/etc/`).replaceAll(/drafty:drafty|(?<=-o )drafty/g, "900"),
      );
    async function prepareUnit(name: string, host: number): Promise<Container> {
      const read = (key: string) => readDirectives(`deploy/${name}.service`, `${key}=`);
      const [state, cwd] = [`/var/lib/${read("StateDirectory")}`, read("WorkingDirectory")[0]!];
      await sandbox.run(`install -d -o 900 -m ${read("StateDirectoryMode")} host${host}${state}`);
      const variables = read("EnvironmentFile").flatMap((path) =>
        Deno.readTextFileSync(`${sandbox.directory}/host${host}${path}`).trim().split("\n")
      );
      return {
        host,
        command: ["sh", "-c", `exec ${read("ExecStart")[0]!.replaceAll("%%", "%")}`],
        env: parseVariables([...read("Environment"), ...variables]),
        user: "900:900",
        cwd,
        mounts: [state, cwd].map((target) => ({
          source: `host${host}${target}`,
          target,
          readOnly: target === cwd,
        })),
      };
    }
    const asAdmin = (script: string) =>
      `unshare -m sh -ec ${shellLine([`mount --bind hosts /etc/hosts; cd admin\n${script}`])}`;

    // The hosts share /usr/local, so an installation would replace the bundle while another node is loading it.
    const units = [];
    for (const host of [1, 2, 3]) {
      await runOnHost(host, readGuide("systemd")[0]!.replace("node-1", `node-${host}`));
      units.push(await prepareUnit("drafty", host));
    }
    let nodes = units.map((unit) => sandbox.start(unit));
    await sandbox.until("grep awaiting_address log");
    sandbox.setHostNames(["host1", "host2", "host3", "host4"]);
    await sandbox.run(asAdmin("drafty status --wait healthy --timeout 1m --token-file admin.token"));

    await sandbox.run("echo '# rotated' >> host1/etc/drafty/tokens.toml; touch node-1/tokens.toml");
    await runOnHost(1, readGuide("Upgrade under systemd")[0]!);
    await sandbox.run("grep rotated host1/etc/drafty/tokens.toml");

    await sandbox.run(asAdmin("drafty backup saved --token-file admin.token --timeout 1m"));
    nodes = await followRestore(sandbox, "Restore under systemd", "admin/saved", units, nodes);
    await sandbox.run(asAdmin(readGuide("Restore under systemd")[2]!));
    await sandbox.until(asAdmin("drafty member list --token-file admin.token | grep -c voter | grep 3"));

    nodes[2]!.kill("SIGKILL");
    const [create, install, remove, add] = readGuide("Replace a host");
    await sandbox.run(asAdmin(create!));
    await runOnHost(4, install!);
    sandbox.start(await prepareUnit("drafty", 4));
    for (const change of [remove!, add!]) await sandbox.run(asAdmin(`${change.trim()} --timeout 1m`));
    await sandbox.until(asAdmin("drafty member list --token-file admin.token | grep host4 | grep voter"));
    await sandbox.until("curl -fk https://10.0.0.4:9101/readyz");

    await runOnHost(4, readGuide("Schedule backups")[0]!);
    await sandbox.runContainer({ ...await prepareUnit("drafty-backup", 4), host: 9 });
    await sandbox.run("drafty check host4/var/lib/drafty-backup/???.backup");
  },
  sandboxProblem(),
);
