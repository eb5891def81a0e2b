/**
 * Slow disks for any program.
 *
 * @module
 */
import { fileURLToPath } from "node:url";

/** Compiles the program that a `Disk` in this folder needs. */
export async function buildSlowFsync(folder: string): Promise<void> {
  const source = fileURLToPath(new URL("slow_fsync.c", import.meta.url));
  const args = ["-pthread", "-o", `${folder}/slow_fsync`, source];
  const { success, stderr } = await new Deno.Command("cc", { args }).output();
  if (!success) throw new Error(`cc failed: ${new TextDecoder().decode(stderr).trim()}`);
}

/** Controls the fsyncs of a process that was started through `wrapper`. */
export class Disk {
  readonly wrapper: readonly string[];
  readonly #controlPath: string;
  readonly #countPath: string;

  constructor(folder: string) {
    this.#controlPath = Deno.makeTempFileSync({ dir: folder });
    this.#countPath = Deno.makeTempFileSync({ dir: folder });
    this.wrapper = [`${folder}/slow_fsync`, this.#controlPath, this.#countPath];
    this.setDelay(0);
  }

  setDelay(delayMs: number, percent = 100): void {
    Deno.writeTextFileSync(`${this.#controlPath}.new`, `${delayMs} ${percent}`);
    Deno.renameSync(`${this.#controlPath}.new`, this.#controlPath);
  }

  get delayedCount(): number {
    return Deno.statSync(this.#countPath).size;
  }
}
