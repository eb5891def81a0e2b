/**
 * Deno KV's encodings: tuple keys, V8-serialized values and unsigned 64-bit integers. They work in any
 * JavaScript engine.
 *
 * @module
 */
export {
  decodeTupleKey,
  encodeTupleKey,
  type KeyPart,
  prefixRange,
  tryDecodeTupleKey,
  type TupleKey,
  tuplePrefixRange,
} from "./tuple_key.ts";
export {
  checkKeySize,
  formatKeyText,
  keyPartsFromJson,
  keyPartToJson,
  type KeyUse,
  parseKeyText,
} from "./key_text.ts";
export { runToEnd, type Sliced } from "./sliced.ts";
export { decodeU64, encodeU64, isU64, MAX_U64 } from "./u64.ts";
export { decodeV8Number, encodeV8Number } from "./v8_numbers.ts";
export {
  decodeV8String,
  formatV8AsJson,
  formatV8AsJsonInSlices,
  formatV8AsText,
  JSON_CHARACTERS_PER_BYTE,
  maxJsonLength,
  previewV8,
  previewV8InSlices,
} from "./v8_preview.ts";
export { decodeV8 } from "./v8_reader.ts";
export { encodeJsonAsV8, encodeV8, MAX_V8_DEPTH } from "./v8_writer.ts";
export { NEWEST_VERSION, TAG, WRITTEN_VERSION } from "./v8_tags.ts";
export {
  continueRange,
  encodeQueueName,
  encodeSubqueueName,
  formatJobId,
  isSameId,
  type JobLocation,
  QUEUE_SECTIONS,
  QUEUE_STATES,
  queueKeyPrefix,
  QueueKeys,
  type QueuePart,
  type QueueSection,
  type QueueState,
  resolveOutcomeKey,
  toQueueState,
  type TurnKind,
} from "./queue_keys.ts";
export { describeChangedNumber } from "./json_numbers.ts";
export { formatJsonTime } from "./json_times.ts";
export { toSerializable } from "./serializable.ts";
export { addOutcomes, listMinutes, NO_ACTIVITY } from "./queue_activity.ts";
