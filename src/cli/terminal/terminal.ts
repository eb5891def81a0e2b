/**
 * The terminal of a person. It has what the line editor needs, so that tests can replace it.
 *
 * @module
 */
export interface Terminal {
  /** The typed bytes as they arrive. Ends when nobody can type any more. */
  readonly typed: AsyncIterable<Uint8Array>;
  /** Writes a text with its control characters. */
  write(text: string): void;
  /** In raw mode every key arrives at once, even Ctrl-C, and the terminal does not show typed text by itself. */
  setRaw(isRaw: boolean): void;
  /** The width; 0 if unknown. */
  readonly columns: number;
  /** The height, if known. */
  readonly rows?: number;
  /** Calls `run` after each change of the width. The returned function ends that. */
  onResize?(run: () => void): () => void;
}

/** The terminal of this process. `write` must write to standard output. */
export function processTerminal(write: (text: string) => void): Terminal {
  return {
    typed: typedChunks(),
    write(text) {
      try {
        write(text);
      } catch {
        // The terminal has hung up. The stream of typed text ends too, and that is handled.
      }
    },
    setRaw: (isRaw) => Deno.stdin.setRaw(isRaw),
    get columns() {
      return consoleColumns();
    },
    get rows() {
      return consoleSize()?.rows ?? 24;
    },
    onResize(run) {
      Deno.addSignalListener("SIGWINCH", run);
      return () => Deno.removeSignalListener("SIGWINCH", run);
    },
  };
}

/**
 * Whether this process is in the foreground of its terminal. After `&` or `bg` it is not, and the terminal stops any
 * process that reads from it then. If nobody can tell, the answer is yes.
 */
export async function isInForeground(): Promise<boolean> {
  try {
    // Deno has no call for this, and may not read /proc.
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
  return consoleSize()?.columns ?? 0;
}

function consoleSize(): { readonly columns: number; readonly rows: number } | undefined {
  try {
    return Deno.consoleSize();
  } catch {
    return undefined;
  }
}

/** Standard input, piece by piece. */
export async function* typedChunks(): AsyncGenerator<Uint8Array, void> {
  const buffer = new Uint8Array(4096);
  for (;;) {
    let count: number | null;
    try {
      count = await Deno.stdin.read(buffer);
    } catch {
      // A terminal that has hung up gives an error and not an end.
      return;
    }
    if (count === null) return;
    yield buffer.slice(0, count);
  }
}
