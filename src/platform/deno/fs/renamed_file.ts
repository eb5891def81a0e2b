/**
 * Keeps a file and its directory open across a rename, until the present task ends.
 *
 * Storage gives a file its final name, syncs the directory, and opens the file again. After the rename it cannot go back,
 * so a lack of descriptors would end the node. And the thread of the HTTP port can take the last one at any moment. So
 * both are opened before the rename, where a lack only makes the write wait.
 *
 * @module
 */
export class RenamedFile {
  readonly #held = new Map<string, Deno.FsFile>();

  /** @param directory the one that `to` is in */
  rename(from: string, to: string, directory: string): void {
    this.release();
    try {
      this.#held.set(directory, Deno.openSync(directory));
      this.#held.set(to, Deno.openSync(from, { read: true, append: true }));
      Deno.renameSync(from, to);
    } catch (error) {
      this.release();
      throw error;
    }
    queueMicrotask(() => this.release());
  }

  /** Hands over the file or the directory at this path, if it is held. The caller closes it. */
  take(path: string): Deno.FsFile | undefined {
    const file = this.#held.get(path);
    this.#held.delete(path);
    return file;
  }

  release(): void {
    for (const file of this.#held.values()) file.close();
    this.#held.clear();
  }
}
