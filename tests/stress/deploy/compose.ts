/**
 * The Docker Compose sections of the deployment guide.
 *
 * @module
 */
import { assertEquals } from "@std/assert";
import { assertQuota, ClusterChecker, measureIdleMegabytes, MEMORY_LIMIT_BYTES } from "./checks.ts";
import { type Host, type Lab, readGuide, SED_NEXT_RELEASE } from "./lab.ts";

const SERVICES = ["node1", "node2", "node3"];

/** Returns the idle nodes' memory in MB, on the containers' first start. */
export async function followComposeGuide(lab: Lab, workstation: Host): Promise<number[]> {
  const cluster = new ClusterChecker(workstation, ["localhost:9001", "localhost:9002", "localhost:9003"]);
  await lab.sandbox.run("echo 127.0.0.1 localhost >> hosts");
  await lab.buildBaseImage(workstation);
  await workstation.run("cp -r /mnt/source ~; cd ~/source");
  await workstation.run(readGuide("Containers")[0]);
  const services = Object.fromEntries(SERVICES.map((name) => [name, { mem_limit: MEMORY_LIMIT_BYTES }]));
  await workstation.run(`
    ${SED_NEXT_RELEASE} src/version.ts packraft/messages/feature_levels.ts
    docker build -f deploy/Dockerfile -t drafty:next .
    cd deploy; echo '${JSON.stringify({ services })}' > compose.override.yaml`);

  await workstation.run(readGuide("Create credentials")[0]);
  const [start, backUp] = readGuide("Docker Compose", 2);
  await workstation.run(start);
  assertEquals(await workstation.run("docker compose ps --format {{.Health}}"), "healthy\n".repeat(3));
  const idleMegabytes = await measureIdleMegabytes([workstation]);
  for (const name of SERVICES) assertQuota(await workstation.run(`docker compose logs ${name}`));
  // It needs a shell in the image.
  await workstation.run(
    "docker compose exec -e DRAFTY_TOKEN=$(cat admin.token) node1 drafty lock job -- true",
  );

  await cluster.underWrites(async () => {
    // A crash, which Docker must restart, and then a lost volume.
    await workstation.run("sudo kill -KILL $(docker inspect -f {{.State.Pid}} drafty-node1-1)");
    await workstation.until(
      '[ "$(docker inspect -f "{{.RestartCount}} {{.State.Health.Status}}" drafty-node1-1)" = "1 healthy" ]',
    );
    await workstation.run(
      "docker rm -f drafty-node3-1; docker volume rm drafty_data3; docker compose up -d --wait",
    );

    await workstation.run("sed -i 's/image: .*/image: drafty:next/' compose.yaml");
    for (const step of readGuide("Upgrade under Compose", 3)) await workstation.run(step);
    await cluster.assertUpgraded();
  });

  await workstation.run(backUp!);
  await cluster.drafty("put after-the-backup discarded");
  await workstation.run(readGuide("Restore under Compose")[0]);
  await cluster.assertVoters(1, 2, 3);
  await cluster.assertIntact();

  // The health check fails without a quorum.
  await workstation.run("docker compose up -d --wait; docker compose stop node2 node3");
  await workstation.until("docker inspect -f {{.State.Health.FailingStreak}} drafty-node1-1 | grep '^[1-9]'");
  // The Kubernetes section reads the secrets next.
  await workstation.run("docker compose down; cat secrets/* > /dev/null");
  return idleMegabytes;
}
