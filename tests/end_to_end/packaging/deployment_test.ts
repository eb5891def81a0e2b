/**
 * Validates the files in `deploy/`, and runs the Kubernetes pods without a kubelet. `deno task stress deploy` runs the
 * other files on real engines.
 */
import { assert, assertEquals, assertNotMatch } from "@std/assert";
import { testOnProcesses } from "../../support/registration.ts";
import {
  CHECKOUT,
  type Container,
  readShellBlocks,
  Sandbox,
  sandboxProblem,
} from "../../support/processes/sandbox.ts";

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
    env: { DENO_DIR: "/deno-dir/", ...parseVariables(read("ENV")) }, // the base image sets DENO_DIR
  };
}

/** Runs a script in the environment of `container`, as `kubectl exec -i` does with the file `input`. */
async function runScript(sandbox: Sandbox, container: Container, script: string, input = "/dev/null") {
  await sandbox.run(`install -m 644 ${input} local/input`);
  await sandbox.runContainer({
    ...container,
    host: 9,
    command: ["sh", "-ec", `exec </usr/local/input; ${script}`],
  });
}

/** Stops the nodes, runs the scripts that the restore section passes to `sh -c`, and starts the nodes again. */
async function followRestore(
  sandbox: Sandbox,
  backup: string,
  containers: Container[],
  running: Deno.ChildProcess[],
): Promise<void> {
  for (const node of running) node.kill("SIGKILL");
  await Promise.all(running.map(({ status }) => status));
  const [moveAside, restore, addMembers] = readGuide("Restore under Kubernetes").join("").match(
    /(?<= -c ')[^']*/g,
  )!;
  const run = runScript.bind(undefined, sandbox);
  for (const container of containers) await run(container, moveAside);
  await run(containers[0]!, restore!, backup);
  for (const container of containers) sandbox.start(container);
  await run(containers[0]!, addMembers!, "admin.token");
  for (const { host } of containers) await sandbox.until(`curl -fk https://10.0.0.${host}:9101/readyz`);
}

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
          : Object.entries(get("Secret", secret.secretName).data).map((
            [key, value],
          ) => `mkdir -p ..1; ln -sfn ..1 ..data; ln -sf ..data/${key} .
          echo ${value} | base64 -d > ${key}; chmod ${secret.defaultMode.toString(8)} ${key}`);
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
    await sandbox.until("curl -k https://10.0.0.1:9101/readyz | grep 'consent to bootstrap'");
    const bootstrap = readGuide("Kubernetes")[1]!.match(/(?<= -c ')[^']*/)![0];
    await runScript(sandbox, await preparePod("drafty-0", 1, spec), bootstrap, "admin.token");
    await probe("readiness", 1, 2, 3);

    for (const pod of pods.slice(1)) {
      pod.kill("SIGTERM");
      assertEquals((await pod.status).code, 0);
    }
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
    await followRestore(sandbox, "job/backups/???.backup", containers, pods);
  },
  sandboxProblem("kube-apiserver", "kubectl", "etcd"),
);

testOnProcesses("systemd-analyze accepts the units", async () => {
  await using sandbox = await Sandbox.create();
  // It checks that the executable exists.
  await sandbox.run("install /dev/null local/bin/drafty");
  const verify =
    'cp "$CHECKOUT"/deploy/drafty* .; mount --bind local /usr/local; systemd-analyze verify ./drafty*';
  assertEquals(await sandbox.run(`unshare -m sh -ec '${verify}' 2>&1`), "");
}, sandboxProblem("systemd-analyze"));

testOnProcesses("Docker Compose accepts the Compose file", async () => {
  await using sandbox = await Sandbox.create();
  assertEquals(
    await sandbox.run('docker-compose -f "$CHECKOUT/deploy/compose.yaml" config --quiet 2>&1'),
    "",
  );
}, sandboxProblem("docker-compose"));
