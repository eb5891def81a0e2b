/**
 * Runs processes as a container engine would: each has its own address, a read-only root and no privileges.
 *
 * @module
 */
import { assert } from "@std/assert";
import { fileURLToPath } from "node:url";
import { shellLine } from "./program.ts";
import { programProblem } from "../registration.ts";
import { eventually, WAIT_TIMEOUT_MS } from "../waiting.ts";

export const CHECKOUT = fileURLToPath(new URL("../../../", import.meta.url));

/** The shell blocks in a section of an operating guide. */
export function readShellBlocks(guide: string, heading: string): string[] {
  return readCodeBlocks(`operating/${guide}`, heading, "sh");
}

/** @param languages separated by `|` */
export function readCodeBlocks(guide: string, heading: string, languages: string): string[] {
  const sections = Deno.readTextFileSync(`${CHECKOUT}docs/${guide}.md`).split(/^#+ /m);
  const section = sections.find((text) => text.startsWith(`${heading}\n`)) ?? "";
  const blocks = [...section.matchAll(new RegExp("```(?:" + languages + ")\n(.*?)```", "gs"))].map((
    [, script = ""],
  ) => script);
  assert(blocks.length > 0, `${guide}.md has no commands under "${heading}"`);
  return blocks;
}

/** Why a test that needs a sandbox and these programs must be skipped. */
export function sandboxProblem(...programs: string[]): string | undefined {
  const args = ["-c", "unshare -mn ip link add br0 type bridge"];
  return programProblem(...programs, "ip", "nsenter", "curl") ??
    (new Deno.Command("sh", { args }).outputSync().success ? undefined : "needs root, for namespaces");
}

export interface Container {
  /** The last byte of its address in 10.0.0.0/24. */
  readonly host: number;
  readonly command: readonly string[];
  readonly env: Readonly<Record<string, string>>;
  /** "UID:GID". */
  readonly user: string;
  readonly cwd?: string;
  readonly mounts: readonly { source: string; target: string; readOnly?: boolean }[];
}

/** A private network and a temporary directory, in which `local` is every container's `/usr/local`. */
export class Sandbox implements AsyncDisposable {
  readonly directory = Deno.makeTempDirSync({ prefix: "drafty-deployment-" });
  readonly #running = new Set<Deno.ChildProcess>();
  readonly #network = new Deno.Command("unshare", {
    args: ["-n", "sh", "-c", "echo; exec cat"],
    stdin: "piped",
    stdout: "piped",
  }).spawn();
  #containerCount = 0;

  static async create(): Promise<Sandbox> {
    const sandbox = new Sandbox();
    for await (const _ of sandbox.#network.stdout) break; // the namespace now exists
    const deno = shellLine([Deno.execPath()]);
    await sandbox.run(`
      ip link set lo up
      ip link add br0 address 02:00:00:00:00:fe up type bridge
      ip address add 10.0.0.254/24 dev br0
      mkdir -p local/bin local/lib root
      touch hosts log
      ln ${deno} local/bin/deno || cp ${deno} local/bin/deno`);
    return sandbox;
  }

  /** Starts a script on the private network, with its output appended to the log. */
  spawn(script: string, stdin?: "piped"): Deno.ChildProcess {
    const child = this.#command(`exec >>log 2>&1\n${script}`, stdin).spawn();
    this.#running.add(child);
    void child.status.then(() => this.#running.delete(child));
    return child;
  }

  /** Runs a script that must succeed, and returns its output. */
  async run(script: string): Promise<string> {
    const { success, stdout, stderr } = await this.#command(script).output();
    const [out = "", err] = [stdout, stderr].map((bytes) => new TextDecoder().decode(bytes));
    if (!success) throw new Error(`${script}\n${out}${err}${this.log.slice(-4_000)}`);
    return out;
  }

  /** Repeats a command until it succeeds. */
  async until(command: string): Promise<void> {
    const attempt = this.#command(`${command} || { sleep 0.2; false; }`);
    await eventually(command, WAIT_TIMEOUT_MS, async () => (await attempt.output()).success)
      .catch(() => this.run(command));
  }

  get log(): string {
    return Deno.readTextFileSync(`${this.directory}/log`);
  }

  /** Sets the names of hosts 1, 2 and so on. */
  setHostNames(names: readonly string[]): void {
    const lines = names.map((name, at) => `10.0.0.${at + 1} ${name}\n`);
    Deno.writeTextFileSync(`${this.directory}/hosts`, lines.join(""));
  }

  start({ host, command, env, user, cwd = "/", mounts }: Container): Deno.ChildProcess {
    const link = `veth${this.#containerCount++}`;
    const { pid } = this.#network;
    const variables = Object.entries({ PATH: "/usr/local/bin:/usr/bin:/bin", ...env });
    const argv = ["env", "-i", "-C", cwd, ...variables.map((variable) => variable.join("=")), ...command];
    const volumes = mounts.map(({ source, target, readOnly }) =>
      `mkdir -p root${target}; mount --bind -o ${readOnly ? "ro" : "rw"} ${shellLine([source])} root${target}`
    );
    const script = `
      ip link set lo up
      ip link add eth0 address 02:00:00:00:00:${host} type veth peer name ${link} netns ${pid}
      nsenter -t ${pid} -n ip link set ${link} master br0 up
      ip address add 10.0.0.${host}/24 dev eth0
      ip link set eth0 up
      mount -t tmpfs -o mode=755 root root
      for path in /usr /bin /lib* /dev /proc; do mkdir root$path; mount --rbind $path root$path; done
      mount --bind local root/usr/local
      mkdir root/etc
      touch root/etc/hosts
      mount --bind hosts root/etc/hosts
      ${volumes.join("\n")}
      mount -o remount,ro "$PWD/root"
      exec chroot --userspec=${user} --groups= root ${shellLine(argv)}`;
    return this.spawn(`exec unshare -mn sh -ec ${shellLine([script])}`);
  }

  /** Runs a container that must exit successfully. */
  async runContainer(container: Container): Promise<void> {
    assert((await this.start(container).status).success, this.log.slice(-4_000));
  }

  #command(script: string, stdin: "piped" | "null" = "null"): Deno.Command {
    return new Deno.Command("nsenter", {
      args: [
        "-t",
        `${this.#network.pid}`,
        "-n",
        "sh",
        "-ec",
        `umask 022; PATH="$PWD/local/bin:$PATH"\n${script}`,
      ],
      cwd: this.directory,
      // The sandbox has a network of its own, from which no proxy can be reached.
      env: { CHECKOUT, KUBECONFIG: "kubeconfig", KUBECACHEDIR: "kubecache", no_proxy: "*", NO_PROXY: "*" },
      stdin,
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const child of this.#running) child.kill("SIGKILL");
    await this.#network.stdin.close();
    await Promise.all([this.#network, ...this.#running].map(({ status }) => status));
    await Deno.remove(this.directory, { recursive: true });
  }
}
