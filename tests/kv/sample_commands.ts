/**
 * A command of each kind that the store has, and an atomic for each kind of mutation. All keys begin with "k".
 *
 * @module
 */
import { MUTATION, type Mutation, type StoreCommands } from "../../packraft/mod.ts";
import { bytes } from "./commands.ts";
import { atomic, commandOf, mutation } from "./store_commands.ts";

/** A new command does not compile without a line here. */
const FIELDS: StoreCommands = {
  delete: { key: bytes("k") },
  atomic: { space: "db", checks: [], mutations: [mutation("set", "k", "v", { ttlMs: 5 })] },
  grantLease: { ttlMs: 1 },
  renewLease: { lease: 1 },
  endLease: { lease: 1 },
  dropSpace: { space: "db" },
  deleteSome: { space: "", from: bytes("k1"), before: bytes("k2") },
  advanceVersion: { version: 1_000 },
};

const KINDS = MUTATION.shape.kind === "record" ? MUTATION.shape.fields.kind : undefined;
export const MUTATION_KINDS = (KINDS?.kind === "oneOf" ? KINDS.names : []) as readonly Mutation["kind"][];

/** By the name of the command, or "atomic KIND". */
export const SAMPLE_COMMANDS: ReadonlyMap<string, Uint8Array> = new Map([
  ["put", Uint8Array.of(1, ...bytes("k"), 1, ...bytes("v"))],
  ...Object.entries(FIELDS).map(([name, fields]) =>
    [name, commandOf(name as keyof StoreCommands, fields)] as const
  ),
  ...MUTATION_KINDS.map((kind) => {
    const range = kind === "deleteRange" ? { before: bytes("k2") } : {};
    return [`atomic ${kind}`, atomic([mutation(kind, "k1", "", range)])] as const;
  }),
]);
