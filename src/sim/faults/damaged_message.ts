/**
 * Messages from a node in whose memory a bit has flipped. They are unchanged, except for one number that is much too
 * large.
 *
 * @module
 */
import type { PeerMessage } from "../../../packraft/mod.ts";
import type { Random } from "../../platform/virtual/random.ts";

/** No cluster reaches these numbers: they are refused wherever they stand (`src/raft/integrity/range_checks.ts`). */
const ABSURD: readonly number[] = [
  Number.MAX_SAFE_INTEGER,
  Number.MAX_SAFE_INTEGER - 1,
  Number.MAX_SAFE_INTEGER - 3,
  2 ** 52,
  2 ** 49,
  2 ** 48,
];

/** These could be true, as far as the receiver knows. */
const LARGE: readonly number[] = [2 ** 47, 2 ** 46, 2 ** 40, 2 ** 32, 2 ** 31, 2 ** 20];

/**
 * In these fields a number makes a promise. One that could be true is believed, and does harm
 * (docs/internals/design/storage.md). So they
 * get only absurd numbers.
 */
const PROMISES: readonly string[] = [
  "AppendEntriesRequest.leaderCommit",
  "RequestVoteRequest.lastLogIndex",
  "RejoinResponse.configurations",
];

/** These have 32 bits. */
const HASHES: readonly string[] = ["stateHash", "wrongHash", "checksum"];

/** Returns `message` with one number damaged, and says which. */
export function withDamagedNumber(
  message: PeerMessage,
  random: Random,
): { message: PeerMessage; what: string } {
  const record: Record<string, unknown> = { ...message };
  const names = Object.keys(record).filter((name) =>
    typeof record[name] === "number" || isFilled(record[name])
  );
  const name = random.pick(names);
  const what = `${message.type}.${name}`;
  const values = PROMISES.includes(what) ? ABSURD : [...ABSURD, ...LARGE];
  const value = HASHES.includes(name) ? random.below(2 ** 32) : random.pick(values);
  const old = record[name];
  if (!isFilled(old)) return { message: { ...record, [name]: value } as unknown as PeerMessage, what };
  // Damages the index or the term of an entry or a configuration.
  const at = random.below(old.length);
  const part = random.pick(["index", "term"]);
  const list = old.map((item, place) => place === at ? { ...item, [part]: value } : item);
  return { message: { ...record, [name]: list } as unknown as PeerMessage, what: `${what}[${at}].${part}` };
}

/** Whether it is a list of entries or of configurations with something in it. */
function isFilled(value: unknown): value is readonly object[] {
  return Array.isArray(value) && value.length > 0;
}
