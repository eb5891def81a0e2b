/**
 * Parses the payload of a `deno compile` binary without running it, since the real runtime may be
 * unavailable.
 *
 * The payload follows the runtime: "d3n0l4nd" twice, then sections that each have a length prefix (u64,
 * little-endian). The sections are the metadata (JSON), npm packages, other modules and finally the file tree
 * (JSON).
 *
 * @module
 */
const MAGIC = "d3n0l4ndd3n0l4nd";

export interface Metadata {
  readonly permissions: Readonly<Record<string, unknown>>;
  readonly code_cache_key: number | null;
  readonly entrypoint_key: string;
}

export interface CompiledProgram {
  readonly metadata: Metadata;
  /**
   * The root of the file tree. `n` is a name, `o` the offset and length of the original bytes, and `m` those of a
   * transpiled copy, which the runtime would load instead.
   */
  readonly files: readonly { readonly File: { n: string; o: [number, number]; m?: [number, number] } }[];
}

export function readCompiledProgram(bytes: Uint8Array): CompiledProgram {
  // Latin-1 keeps string offsets equal to byte offsets, and the markers are ASCII.
  const text = new TextDecoder("latin1").decode(bytes);
  const metadataAt = text.indexOf(MAGIC) + MAGIC.length;
  const metadata = readSection(bytes, metadataAt);
  const treeAt = text.indexOf('[{"File"', metadataAt + metadata.length) - 8;
  return {
    metadata: JSON.parse(metadata),
    files: JSON.parse(readSection(bytes, treeAt)),
  };
}

function readSection(bytes: Uint8Array, at: number): string {
  const length = Number(new DataView(bytes.buffer, bytes.byteOffset).getBigUint64(at, true));
  return new TextDecoder().decode(bytes.subarray(at + 8, at + 8 + length));
}
