/**
 * A minimal terminal interface that tests can replace.
 *
 * @module
 */

export interface Terminal {
  /** Keyboard input, until EOF or a hangup. */
  readonly input: AsyncIterable<Uint8Array>;
  /** Writes without escaping control characters. */
  write(text: string): void;
  /** Raw mode disables echo and line buffering, and delivers Ctrl-C as input. */
  setRaw(isRaw: boolean): void;
  /** The width; 0 if unknown. */
  readonly columns: number;
  /** Registers a resize listener. Returns a function that removes it. */
  onResize?(run: () => void): () => void;
}

/** The terminal of this process. `write` must write to standard output. */
export function processTerminal(write: (text: string) => void): Terminal {
  return {
    input: stdinChunks(),
    write(text) {
      try {
        write(text);
      } catch {
        // The terminal has hung up. Ignore that here, because the input side handles it as EOF.
      }
    },
    setRaw: (isRaw) => Deno.stdin.setRaw(isRaw),
    get columns() {
      return consoleColumns();
    },
    onResize(run) {
      Deno.addSignalListener("SIGWINCH", run);
      return () => Deno.removeSignalListener("SIGWINCH", run);
    },
  };
}

/**
 * Whether this process is in the terminal's foreground. False after `&` or `bg`, when reading from the
 * terminal would suspend the process. Defaults to true if unknown.
 */
export async function isInForeground(): Promise<boolean> {
  try {
    // Ask `ps`, whose state has a "+" for a foreground process. Deno has no API for this, and restricts
    // access to /proc.
    const args = ["-o", "stat=", "-p", `${Deno.pid}`];
    const { success, stdout } = await new Deno.Command("ps", { args, stdin: "null", stderr: "null" })
      .output();
    return !success || new TextDecoder().decode(stdout).includes("+");
  } catch {
    return true;
  }
}

/** The width of the terminal; 0 if it is unknown or the terminal has hung up. */
export function consoleColumns(): number {
  try {
    return Deno.consoleSize().columns;
  } catch {
    return 0;
  }
}

export async function* stdinChunks(): AsyncGenerator<Uint8Array, void> {
  const buffer = new Uint8Array(4096);
  for (;;) {
    let count: number | null;
    try {
      count = await Deno.stdin.read(buffer);
    } catch {
      // After a hangup, reads fail instead of returning EOF.
      return;
    }
    if (count === null) return;
    yield buffer.slice(0, count);
  }
}
