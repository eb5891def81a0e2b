/**
 * `drafty atomic` runs the checks and writes in a file as one transaction.
 *
 * @module
 */
import { MAX_COMMAND_BYTES, parseVersionstamp } from "../../../../packraft/mod.ts";
import { tryDecodeUtf8 } from "../../../observability/diagnostics/explain/json.ts";
import { addStep, keyToJson } from "../../../formats/mod.ts";
import { parseSteps } from "../../formats/atomic_text.ts";
import type { ActionContext } from "./client_context.ts";
import { EXIT_CODES, UsageError } from "../../errors.ts";
import { checkKind } from "../../formats/file_kinds.ts";
import { jsonLine } from "../../formats/json.ts";
import { createStore } from "./store_access.ts";
import { formatKey } from "../../formats/key_syntax.ts";

/** Escapes and JSON make the input larger than the encoded command. */
const MAX_TEXT_BYTES = 4 * MAX_COMMAND_BYTES;

export async function atomic(context: ActionContext, [path = "-"]: readonly string[]): Promise<number> {
  const { io, isJson, args } = context;
  const source = path === "-" ? "standard input" : path;
  const bytes = io.input(path, MAX_TEXT_BYTES + 1);
  checkKind(source, bytes, []);
  if (bytes.length > MAX_TEXT_BYTES) {
    throw new UsageError(
      `${source} exceeds the limit of ${MAX_TEXT_BYTES} B; split the transaction or use import`,
    );
  }
  const text = tryDecodeUtf8(bytes);
  if (text === undefined) {
    throw new UsageError(`${path} is not valid UTF-8; encode binary data as {"hex":"00ff"} in JSON`);
  }
  const steps = await parseSteps(text, args);
  const database = steps[0]?.key.database;
  if (database === undefined) {
    throw new UsageError(
      `${source} contains no checks or writes; see drafty help atomic`,
    );
  }
  if (steps.some(({ key }) => key.database !== database)) {
    throw new UsageError("a transaction cannot mix tuple keys and plain keys; split it in two");
  }
  const operation = createStore(context, database).atomic();
  for (const step of steps) addStep(operation, step);
  const committed = await operation.commit();
  if (committed.ok) {
    const { version } = committed;
    const sums = committed.sums.map(String);
    io.out(
      isJson ? jsonLine({ ok: true, index: parseVersionstamp(version), version, sums }) : `${version}\n`,
    );
    return EXIT_CODES.success;
  }
  const failed = committed.failed.map(({ key, version }) => ({ key: key as Uint8Array, version }));
  if (isJson) {
    io.out(
      jsonLine({
        ok: false,
        failed: failed.map((item) => ({ ...item, key: keyToJson(database, item.key) })),
      }),
    );
  } else {
    for (const { key, version } of failed) {
      io.err(
        `${formatKey(database, key)} ${version === null ? "does not exist" : `has version ${version}`}\n`,
      );
    }
    io.err("nothing was changed\n");
  }
  return EXIT_CODES.failure;
}
