/**
 * Parses the payload of a `deno compile` binary without running it, since the real runtime may be
 * unavailable.
 *
 * The payload follows the runtime: "d3n0l4nd" twice, then sections that each have a length prefix (u64,
 * little-endian). The sections are the metadata (JSON), npm packages, other modules, the file tree (JSON) and
 * finally the files' contents.
 *
 * @module
 */
const MAGIC = "d3n0l4ndd3n0l4nd";

export interface Metadata {
  readonly permissions: Readonly<Record<string, unknown>>;
  readonly code_cache_key: number | null;
  readonly entrypoint_key: string;
  readonly otel_config: { readonly tracing_enabled: boolean };
  readonly v8_flags: readonly string[];
  readonly unstable_config: { readonly features: readonly string[] };
}

export interface CompiledProgram {
  readonly metadata: Metadata;
  /** The text of each embedded file, by name. */
  readonly files: ReadonlyMap<string, string>;
}

export function readCompiledProgram(bytes: Uint8Array): CompiledProgram {
  // Latin-1 keeps string offsets equal to byte offsets, and the markers are ASCII.
  const text = new TextDecoder("latin1").decode(bytes);
  const metadataAt = text.indexOf(MAGIC) + MAGIC.length;
  const metadata = readSection(bytes, metadataAt);
  const treeAt = text.indexOf('[{"File"', metadataAt + metadata.length) - 8;
  const tree = readSection(bytes, treeAt);
  const contentsAt = treeAt + 8 + tree.length + 8;
  const files = new Map<string, string>();
  for (const { File: { n: name, o: [offset, length] } } of JSON.parse(tree)) {
    files.set(name, text.slice(contentsAt + offset, contentsAt + offset + length));
  }
  return { metadata: JSON.parse(metadata), files };
}

function readSection(bytes: Uint8Array, at: number): string {
  const length = Number(new DataView(bytes.buffer, bytes.byteOffset).getBigUint64(at, true));
  return new TextDecoder().decode(bytes.subarray(at + 8, at + 8 + length));
}
