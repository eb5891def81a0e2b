/**
 * packraft: the binary wire format of drafty. It imports nothing, needs no permission and runs in any
 * JavaScript runtime. Specified byte by byte in `docs/protocol.md`; test vectors in `packraft/vectors.json`.
 *
 * ```ts
 * import { encodePacket, PacketReader } from "./mod.ts";
 *
 * const key = new TextEncoder().encode("bac");
 * const frame = encodePacket({
 *   family: "request",
 *   envelope: { transactionId: "t1" },
 *   message: { type: "GetRequest", key, mode: "leader" },
 * });
 *
 * const reader = new PacketReader({ families: ["request"] });
 * reader.push(frame.slice(0, 10)); // bytes may come in any pieces
 * if (reader.next() !== undefined) throw new Error("unreachable");
 * reader.push(frame.slice(10));
 * const packet = reader.next();
 * if (packet?.message.type !== "GetRequest") throw new Error("unreachable");
 * if (packet.message.key.length !== 3) throw new Error("unreachable");
 * ```
 *
 * @module
 */
export { allSinglesOf, BatchCursor, BatchWriter, singlesOf } from "./messages/batches.ts";
export { ByteArena } from "./bytes/byte_arena.ts";
export { afterAllWith, compareBytes, isBetween } from "./bytes/byte_order.ts";
export { ByteReader } from "./bytes/byte_reader.ts";
export { ByteWriter } from "./bytes/byte_writer.ts";
export {
  genuineCertificate,
  isIssuedBy,
  issuersOf,
  type ParsedCertificate,
  pemsIn,
} from "./tls/certificate_check.ts";
export {
  type CertifiedName,
  nameInCertificate,
  nameOfUri,
  uriOfName,
  wordsOfName,
} from "./tls/certificate_identity.ts";
export { type Crc32, crc32, offerNativeCrc32 } from "./bytes/crc32.ts";
export { DraftyError, type Fault } from "./drafty_error.ts";
export * from "./errors.ts";
export { Fifo } from "./bytes/fifo.ts";
export { appendPacket, encodePacket, FRAME_HEADER_BYTES, PROTOCOL_VERSION } from "./frame.ts";
export { FEATURE_LEVELS } from "./messages/feature_levels.ts";
export {
  encodeLevelMarks,
  encodeMachineName,
  encodeTimeStamp,
  encodeTraceParent,
  joinedHeaders,
  levelMarksIn,
  machineNameIn,
  MAX_LEVEL_MARKS,
  type TimeStamp,
  timeStampIn,
  type TraceParent,
  traceParentIn,
} from "./headers.ts";
export * from "./limits.ts";
export { decodeMembership, encodeMembership } from "./messages/member_list.ts";
export * from "./messages/messages.ts";
export * from "./packet_reader.ts";
export * from "./schema.ts";
export * from "./messages/store_messages.ts";
export * from "./messages/versionstamps.ts";
