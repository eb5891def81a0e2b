/**
 * The option with which `drafty restore` and `drafty recover` load a snapshot that fails verification. One
 * corrupted value must not make all the others unreachable.
 *
 * @module
 */
import { Store } from "../../../kv/mod.ts";
import { type Arguments, flag } from "../../arguments.ts";
import type { Context } from "../../command.ts";

export const MISMATCH_OPTIONS = {
  acceptMismatch: {
    ...flag("load a snapshot whose data does not match its digests; some values may be wrong"),
    destructive: true,
  },
};

/** An empty store to load a snapshot into. */
export function createStore(args: Arguments<typeof MISMATCH_OPTIONS>, print: Context["print"]): Store {
  const store = new Store();
  if (args.acceptMismatch) {
    store.onSnapshotMismatch = ({ message }) => print({ note: `warning: ${message}; check that data` });
  }
  return store;
}
