/**
 * `drafty atomic` does the checks and writes in a file: all of them, or none.
 *
 * @module
 */
import { MAX_COMMAND_BYTES, versionOf } from "../../../../packraft/mod.ts";
import type { AtomicOperation } from "../../../client/mod.ts";
import { textOf } from "../../../diagnostics/explain/json.ts";
import { type Step, stepsOf } from "../../formats/atomic_text.ts";
import type { ActionContext } from "./client_context.ts";
import { EXIT_CODES, UsageError } from "../../errors.ts";
import { jsonLine } from "../../formats/json.ts";
import { storeOf } from "./store_access.ts";
import { jsonOfKey, keyText } from "../../formats/key_syntax.ts";

/** The text is longer than the command that it becomes, because of escapes and JSON. */
const MAX_TEXT_BYTES = 4 * MAX_COMMAND_BYTES;

export async function atomic(context: ActionContext, [path = "-"]: readonly string[]): Promise<number> {
  const { io, isJson, given } = context;
  const source = path === "-" ? "the input" : path;
  const bytes = io.input(path, MAX_TEXT_BYTES + 1);
  if (bytes.length > MAX_TEXT_BYTES) {
    throw new UsageError(
      `${source} has more than ${MAX_TEXT_BYTES} B; give several operations, or use import`,
    );
  }
  const text = textOf(bytes);
  if (text === undefined) {
    throw new UsageError(`${path} is no UTF-8 text; write bytes as {"hex":"00ff"} in JSON`);
  }
  const steps = await stepsOf(text, given);
  const space = steps[0]?.key.space;
  if (space === undefined) {
    throw new UsageError(
      `${source} has no check and no change; see drafty help client atomic`,
    );
  }
  if (steps.some(({ key }) => key.space !== space)) {
    throw new UsageError("tuples and plain keys cannot be changed together; give two operations");
  }
  const operation = storeOf(context, space).atomic();
  for (const step of steps) add(operation, step);
  const committed = await operation.commit();
  if (committed.ok) {
    const { version } = committed;
    io.out(isJson ? jsonLine({ ok: true, index: versionOf(version), version }) : `${version}\n`);
    return EXIT_CODES.done;
  }
  const failed = committed.failed.map(({ key, version }) => ({ key: key as Uint8Array, version }));
  if (isJson) {
    io.out(
      jsonLine({ ok: false, failed: failed.map((one) => ({ ...one, key: jsonOfKey(space, one.key) })) }),
    );
  } else {
    for (const { key, version } of failed) {
      io.err(`${keyText(space, key)} ${version === null ? "does not exist" : `has version ${version}`}\n`);
    }
    io.err("nothing was changed\n");
  }
  return EXIT_CODES.no;
}

function add(operation: AtomicOperation, step: Step): void {
  const key = step.key.bytes;
  switch (step.kind) {
    case "check":
      return void operation.check(key, step.version);
    case "set":
      return void operation.set(key, step.value, step.lifetime);
    case "delete":
      return void operation.delete(key);
    case "deletePrefix":
      return void operation.deleteRange({ prefix: key });
    case "sum":
    case "min":
    case "max":
      return void operation[step.kind](key, step.number);
  }
}
