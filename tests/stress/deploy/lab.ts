/**
 * Debian hosts in systemd-nspawn containers: servers that boot systemd, and a workstation that runs Docker.
 *
 * @module
 */
import { assertEquals } from "@std/assert";
import { CHECKOUT, readShellBlocks, type Sandbox, sandboxProblem } from "../../support/processes/sandbox.ts";
import { shellLine } from "../../support/processes/program.ts";

/** Kept between runs. Delete it after changing the packages. */
const TREES = `${Deno.env.get("HOME")}/.cache/drafty-stress-deploy`;
const HOST_PACKAGES = "systemd,systemd-sysv,dbus,sudo,procps,iproute2,iptables,docker.io";
const COMMAND_TIMEOUT_SECONDS = 600;
/** nspawn mounts the controllers read-only, and systemd then ignores memory limits. */
const REMOUNT_CGROUPS = "for path in /sys/fs/cgroup/*; do mount -o remount,bind,rw $path; done";

export const HOST_NAMES = ["host1", "host2", "host3", "host4", "workstation"];

/** Turns the source or the script build into a release with a new feature level. */
export const SED_NEXT_RELEASE = String
  .raw`sed -i -zE 's/( FEATURE_LEVELS[^=\n]* = \[[^]]*)\]/\1, "99.0.0"]/; s/ VERSION = "[0-9.]+"/ VERSION = "99.0.0"/g'`;

/** Why the lab cannot run here. */
export function labProblem(): string | undefined {
  if (Deno.build.os !== "linux" || Deno.uid() !== 0) return "needs root on Linux";
  if (!/^\d+:memory:/m.test(Deno.readTextFileSync("/proc/self/cgroup"))) {
    return "needs cgroup v1; on v2, it would have to reconfigure its parent cgroup to set memory limits";
  }
  return sandboxProblem("mmdebstrap", "systemd-nspawn", "docker-compose", "pgrep", "git");
}

/** The shell blocks of a section. The count makes sure that a new block does not go untested. */
export function readGuide(heading: string, count = 1): [string, ...string[]] {
  console.log(`deployment.md: ${heading}`);
  const blocks = readShellBlocks("deployment", heading);
  assertEquals(blocks.length, count, `the number of blocks under "${heading}"`);
  return blocks as [string, ...string[]];
}

export class Host {
  constructor(readonly sandbox: Sandbox, readonly name: string) {}

  /** The user's home directory, relative to the sandbox. */
  get home(): string {
    return `${this.name}/home/user`;
  }

  /** Runs a script as a user with sudo. As in one terminal, its directory, umask, exports and functions persist. */
  run(script: string): Promise<string> {
    const save = '{ export -p; umask -p; declare -f; echo "cd $PWD"; } > ~/.session';
    const shell = shellLine([
      "bash",
      "-eo",
      "pipefail",
      "-c",
      `. ~/.session\n${script}\n[ $? = 0 ]\n${save}`,
    ]);
    return this.runAsRoot(`exec runuser -u user -- ${shell}`);
  }

  runAsRoot(script: string): Promise<string> {
    return this.sandbox.run(this.#enter(script));
  }

  /** Repeats a script as root until it succeeds. */
  until(script: string): Promise<void> {
    return this.sandbox.until(this.#enter(script));
  }

  #enter(script: string): string {
    return `timeout ${COMMAND_TIMEOUT_SECONDS} nsenter -a -t "$(pgrep -P "$(cat ${this.name}/pid)" -x 'systemd|.sd-stubinit.')" ` +
      `env -i PATH=/usr/local/bin:/usr/sbin:/usr/bin sh -ec ${shellLine([script])}`;
  }
}

/** Every host sees the sandbox's `local` folder as `/mnt`, with the programs in `bin` and the checkout in `source`. */
export class Lab implements AsyncDisposable {
  readonly #containers = new Map<string, Deno.ChildProcess>();

  constructor(readonly sandbox: Sandbox) {}

  /** Downloads Debian unless it is cached, and builds the script form of the executable. */
  async prepare(): Promise<void> {
    console.log(`Preparing Debian in ${TREES}, and building drafty`);
    // Outside the sandbox, which has no route to a mirror.
    const script = `
      mkdir -p -m 700 "$0"; cd "$0"
      if [ ! -d host ]; then
        mmdebstrap --variant=minbase bookworm base.tar
        mmdebstrap --variant=minbase --include=${HOST_PACKAGES} bookworm host.tar
        mkdir -p unpacked; tar -xf host.tar -C unpacked; rm host.tar; mv unpacked host
      fi
      cd "$1"; DENORT_BIN=/nonexistent "$2/deno" task --quiet build "$2/drafty"`;
    const args = ["-m", "sh", "-ec", script, TREES, CHECKOUT, `${this.sandbox.directory}/local/bin`];
    assertEquals((await new Deno.Command("unshare", { args }).spawn().status).code, 0);
    await this.sandbox.run(`
      mkdir local/source
      (cd "$CHECKOUT"; git ls-files -z | tar -c --null -T -) | tar -xC local/source
      cp "$(command -v docker-compose)" local/bin`);
  }

  async startServer(id: number): Promise<Host> {
    const masks = ["docker.service", "docker.socket", "containerd.service"].map((unit) =>
      `systemd.mask=${unit}`
    );
    const host = await this.#start(`host${id}`, "systemctl is-active multi-user.target", [
      "--boot",
      ...masks,
    ]);
    await host.runAsRoot(`${REMOUNT_CGROUPS}; systemctl daemon-reexec`);
    return host;
  }

  async startWorkstation(): Promise<Host> {
    // The rest of /proc/sys is not namespaced, and stays read-only.
    const init = `${REMOUNT_CGROUPS}
      mount --make-rshared /
      mount --bind /proc/sys/net /proc/sys/net; mount -o remount,bind,rw /proc/sys/net
      exec dockerd >/var/log/docker.log 2>&1`;
    const host = await this.#start("workstation", "docker info", [
      ...["--capability=all", "--system-call-filter=add_key keyctl bpf"],
      ...["--as-pid2", "sh", "-ec", init],
    ]);
    await host.runAsRoot(`
      cp /mnt/bin/deno /mnt/bin/drafty /usr/local/bin
      install -D /mnt/bin/docker-compose /usr/libexec/docker/cli-plugins/docker-compose`);
    return host;
  }

  /** Builds a stand-in for Deno's image, so that no registry is needed. It includes the build's npm packages. */
  async buildBaseImage(workstation: Host): Promise<void> {
    const { denoDir } = JSON.parse(await this.sandbox.run("deno info --json"));
    await this.sandbox.run(`
      mkdir local/base; cp ${shellLine([`${TREES}/base.tar`])} local/bin/deno local/base
      tar -cf local/base/cache.tar -C ${shellLine([denoDir])} npm dl`);
    await workstation.runAsRoot(`echo '
      FROM scratch
      ADD base.tar /
      RUN useradd --uid 1993 --user-group deno && install -d -o deno -g deno /deno-dir
      ENV DENO_USE_CGROUPS=1 DENO_DIR=/deno-dir/
      COPY deno /usr/bin/deno
      ADD cache.tar /deno-dir/
    ' | docker build -f - -t "$(grep -o 'denoland/[^ ]*' /mnt/source/deploy/Dockerfile)" /mnt/base`);
  }

  async #start(name: string, readyCheck: string, options: string[]): Promise<Host> {
    const script = `${CHECKOUT}tests/stress/deploy/host.sh`;
    const args = [script, name, `${HOST_NAMES.indexOf(name) + 1}`, `${TREES}/host`, ...options];
    // In its own session, so that Ctrl-C does not interrupt its cleanup.
    this.#containers.set(name, this.sandbox.spawn(`exec setsid unshare -m sh ${shellLine(args)}`, "piped"));
    const host = new Host(this.sandbox, name);
    await host.until(readyCheck);
    await host.runAsRoot(`
      : > /etc/resolv.conf
      useradd --create-home --groups docker user
      printf 'Defaults !fqdn\\nuser ALL=(ALL) NOPASSWD: ALL\\n' > /etc/sudoers.d/user
      echo cd > ~user/.session; chown user ~user/.session`);
    return host;
  }

  /** Kills a host and deletes its disk. */
  async destroy(name: string): Promise<void> {
    const container = this.#containers.get(name)!;
    this.#containers.delete(name);
    await container.stdin.close();
    await container.status;
    await this.sandbox.run(`rm -rf ${name}; ip link delete ${name} || true`);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#containers.keys()].map((name) => this.destroy(name)));
  }
}
