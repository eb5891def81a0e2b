/**
 * Notices a peer that has other names for its feature levels.
 *
 * Nodes tell each other how many levels they know, and a leader logs its own names when all know as many. Each node with
 * other names would then end, even a majority. So each envelope has checksums of the names, and a level with another name
 * counts as one that the peer does not know.
 *
 * @module
 */
import {
  crc32,
  encodeLevelMarks,
  levelMarksIn,
  MAX_LEVEL_MARKS,
  type PeerEnvelope,
} from "../../../packraft/mod.ts";

export class LevelNames {
  /** For each envelope of this node. */
  readonly header: Uint8Array;
  /** For each level, the checksum of all names up to it. */
  readonly #marks: number[] = [];

  constructor(names: readonly string[]) {
    const encoder = new TextEncoder();
    for (const name of names) this.#marks.push(crc32(encoder.encode(`${name}\0`), this.#marks.at(-1)));
    this.header = encodeLevelMarks(this.#marks);
  }

  /**
   * The envelope, with the level that its sender can be counted on for. The levels in the log always count: a node with
   * other names for those has to get that entry, so that it ends and says why.
   */
  checked(envelope: PeerEnvelope, loggedLevel: number): PeerEnvelope {
    const { level, headers } = envelope;
    const shared = Math.min(level, this.#marks.length);
    if (shared <= loggedLevel || headers === undefined) return envelope;
    const marks = levelMarksIn(headers, Math.min(level, MAX_LEVEL_MARKS));
    const markOf = (one: number) => marks?.at(one - level - 1);
    // It has none for this level if it is far ahead.
    if (markOf(shared) === undefined) return envelope;
    let agreed = shared;
    while (agreed > loggedLevel && markOf(agreed) !== this.#marks[agreed - 1]) agreed--;
    return agreed === shared ? envelope : { ...envelope, level: agreed };
  }
}
