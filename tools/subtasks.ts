/**
 * Runs the named commands behind `deno task stress NAME` and `deno task gen NAME`.
 *
 * @module
 */

export interface Subtask {
  /** One line for the list. */
  readonly summary: string;
  /** Arguments to `deno`, which runs in the repository root. */
  readonly args: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
}

export type Subtasks = Readonly<Record<string, Subtask>>;

/** Lists the subtasks and exits if there is none called `name`. */
export function selectSubtask(usage: string, subtasks: Subtasks, name = ""): Subtask {
  if (Object.hasOwn(subtasks, name)) return subtasks[name]!;
  const isHelp = name === "" || name === "--help";
  const lines = Object.entries(subtasks).map(([name, { summary }]) => `  ${name.padEnd(14)}${summary}`);
  const text = `usage: ${usage}\n\n${lines.join("\n")}`;
  if (isHelp) console.log(text);
  else console.error(`unknown name "${name}"; ${text}`);
  Deno.exit(name === "--help" ? 0 : 2);
}

/** Resolves to the exit code. Signals are passed on, so that the subtask can stop its nodes before this returns. */
export async function runSubtask({ args, env }: Subtask, options: readonly string[] = []): Promise<number> {
  const child = new Deno.Command(Deno.execPath(), {
    args: [...args, ...options],
    env: { ...env },
    cwd: new URL("..", import.meta.url),
  }).spawn();
  using listeners = new DisposableStack();
  for (const signal of ["SIGINT", "SIGTERM"] as const) {
    const forward = () => child.kill(signal);
    Deno.addSignalListener(signal, forward);
    listeners.defer(() => Deno.removeSignalListener(signal, forward));
  }
  return (await child.status).code;
}
