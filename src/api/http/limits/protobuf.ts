/**
 * Counts the fields of a protobuf message before it is decoded. A 2 MB message can hold a million fields,
 * which would take a second to decode.
 *
 * @module
 */
import { type DescMessage, ScalarType } from "@bufbuild/protobuf";
import { BinaryReader, WireType } from "@bufbuild/protobuf/wire";

/**
 * Counts the fields and list items of an encoded protobuf message at all levels, and stops once there are
 * more than `maxCount`. Returns Infinity if the nesting exceeds `maxDepth`.
 *
 * The protobuf library ignores wire types and lets a field overrun its parent. This function throws in both
 * cases, so that the library cannot decode fields that were not counted.
 */
export function countFields(
  schema: DescMessage,
  bytes: Uint8Array,
  maxCount: number,
  maxDepth = Infinity,
): number {
  let count = 0;
  for (const reader = new BinaryReader(bytes); reader.pos < reader.len && ++count <= maxCount;) {
    if (maxDepth === 0) return Infinity;
    const [number, wireType] = reader.tag();
    const field = schema.fields.find((field) => field.number === number);
    const isDelimited = wireType === WireType.LengthDelimited;
    const hasLength = field?.message || field?.scalar === ScalarType.BYTES ||
      field?.scalar === ScalarType.STRING;
    if (field?.message !== undefined && isDelimited) {
      count += countFields(field.message, reader.bytes(), maxCount - count, maxDepth - 1);
    } else if (field?.fieldKind === "list" && isDelimited && !hasLength) {
      const packed = new BinaryReader(reader.bytes());
      while (packed.pos < packed.len && ++count <= maxCount) packed.int32();
    } else {
      const expected = hasLength ? WireType.LengthDelimited : WireType.Varint;
      if (field === undefined ? wireType === WireType.StartGroup : wireType !== expected) {
        throw new Error(`field ${number} cannot have wire type ${wireType}`);
      }
      reader.skip(wireType, number);
    }
  }
  return count;
}
