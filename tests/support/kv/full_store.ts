/**
 * A small store whose snapshot has every kind of page.
 *
 * @module
 */
import {
  ByteWriter,
  encodeMemberQuotas,
  encodeMembership,
  encodeTimestamp,
  type Entry,
  ETCD_DATABASE,
} from "../../../packraft/mod.ts";
import { Store } from "../../../src/kv/mod.ts";
import { writeSession } from "../../../src/state_machine/mod.ts";
import { voters } from "../observability/node_reports.ts";
import { bytes, clientId } from "./commands.ts";
import { SAMPLE_COMMANDS } from "./sample_commands.ts";
import { atomic, encodeStoreCommand, mutation, putTransaction } from "./store_commands.ts";

const TTL_MS = 60_000;

/** Applies entries to a new store. Each command comes from a client of its own. */
export class StoreBuilder {
  readonly store = new Store();

  append(entry: Pick<Entry, "kind" | "data" | "headers">): void {
    this.store.apply({ index: this.store.lastApplied + 1, term: 2, ...entry });
  }

  submit(command: Uint8Array): void {
    const writer = new ByteWriter();
    writeSession(writer, { clientId: clientId(this.store.lastApplied), sequence: 1, acknowledgedUpTo: 0 });
    writer.raw(command);
    this.append({ kind: "command", data: writer.finish() });
  }

  readonly run: (...args: Parameters<typeof encodeStoreCommand>) => void = (name, fields) =>
    this.submit(encodeStoreCommand(name, fields));
}

export function createFullStore(): Store {
  const builder = new StoreBuilder();
  const data = new Uint8Array();
  builder.append({ kind: "configuration", data: encodeMembership(voters(1)) });
  builder.append({ kind: "noop", data, headers: encodeTimestamp({ timeMs: 1_000_000, passedMs: 5 }) });
  builder.append({ kind: "noop", data, headers: encodeMemberQuotas([{ node: 1, quotaBytes: 1e9 }]) });
  builder.run("grantLease", { ttlMs: TTL_MS });
  builder.run("aliasedLease", { database: ETCD_DATABASE, action: "grant", alias: 7n, ttlMs: TTL_MS });
  builder.submit(atomic([mutation("set", "colour", "green")]));
  builder.submit(atomic([mutation("set", "cart", "chair", { ttlMs: TTL_MS })], { database: "shop" }));
  builder.submit(SAMPLE_COMMANDS.get("atomic enqueue")!);
  for (const lease of [0n, 7n]) builder.run("transaction", putTransaction(ETCD_DATABASE, "pod", lease));
  builder.run("recordBackup", {});
  builder.run("revokeCredentials", { credentials: ["certificate:shop:0", "certificate:shop:1"] });
  builder.run("advanceVersion", { version: 1_000 });
  return builder.store;
}

/** Changes the value "green" to "grean", as a bit flip in the memory of the node that wrote the pages would. */
export function corruptValue(pages: Iterable<Uint8Array>): Uint8Array[] {
  const [correct, corrupted] = ["green", "grean"].map((text) => bytes(text).toHex());
  return [...pages].map((page) => Uint8Array.fromHex(page.toHex().replace(correct!, corrupted!)));
}
