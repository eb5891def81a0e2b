/**
 * Parses the payload of a `deno compile` binary without running it, since the real runtime may be
 * unavailable.
 *
 * The payload follows the runtime: "d3n0l4nd" twice, then sections that each have a length prefix (u64,
 * little-endian). The sections are the metadata (JSON), npm packages, other modules and finally the file tree
 * (JSON).
 *
 * @module
 *
 * ```
 * at the end of the runtime:  "d3n0l4nd" twice, then for each part its length (u64, little-endian) and its bytes:
 * how it runs (JSON), npm packages, other modules; at last the files (JSON, a tree)
 * ```
 */
const MAGIC = "d3n0l4ndd3n0l4nd";

export interface Metadata {
  readonly permissions: Readonly<Record<string, unknown>>;
  readonly code_cache_key: number | null;
  readonly entrypoint_key: string;
}

type FileNode =
  | { readonly Dir: { readonly n: string; readonly e: readonly FileNode[] } }
  | { readonly File: { readonly n: string } }
  | { readonly Symlink: unknown };

export interface CompiledProgram {
  readonly metadata: Metadata;
  /** Paths of the embedded files, relative to the project root. */
  readonly files: readonly string[];
}

export function readCompiledProgram(bytes: Uint8Array): CompiledProgram {
  // Latin-1 keeps string offsets equal to byte offsets, and the markers are ASCII.
  const text = new TextDecoder("latin1").decode(bytes);
  const metadataAt = text.indexOf(MAGIC) + MAGIC.length;
  const metadata = readSection(bytes, metadataAt);
  const treeAt = text.indexOf('[{"File"', metadataAt + metadata.length) - 8;
  return {
    metadata: JSON.parse(metadata),
    files: listFiles(JSON.parse(readSection(bytes, treeAt)), ""),
  };
}

function readSection(bytes: Uint8Array, at: number): string {
  const length = Number(new DataView(bytes.buffer, bytes.byteOffset).getBigUint64(at, true));
  return new TextDecoder().decode(bytes.subarray(at + 8, at + 8 + length));
}

function listFiles(nodes: readonly FileNode[], parent: string): string[] {
  return nodes.flatMap((node) => {
    if ("Dir" in node) return listFiles(node.Dir.e, `${parent}${node.Dir.n}/`);
    return "File" in node ? [`${parent}${node.File.n}`] : [];
  });
}
