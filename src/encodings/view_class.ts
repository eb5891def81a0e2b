/**
 * Looks up typed array and DataView constructors by name, because an engine may lack some.
 *
 * @module
 */

export type ViewClass = {
  new (buffer: ArrayBuffer, byteOffset: number, length?: number): ArrayBufferView;
  readonly BYTES_PER_ELEMENT?: number;
};

export function viewClass(name: string): ViewClass | undefined {
  return (globalThis as unknown as Readonly<Record<string, ViewClass | undefined>>)[name];
}
