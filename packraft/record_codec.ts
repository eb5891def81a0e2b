/**
 * Encodes and decodes a record, one field after another.
 *
 * `createLoopCodec` is the whole algorithm, so read that first. It is slow, because the same few lines handle
 * every field of every record, and the JIT compiler cannot inline a call that has hundreds of targets.
 * `generateCodec` unrolls the loop into JavaScript source for one record, as protobuf.js and ajv do. Each
 * call then has a single target.
 *
 * Where the runtime forbids code generation, the loop runs instead. Both give the same bytes, values and
 * errors.
 *
 * @module
 */
import type { ByteReader } from "./bytes/byte_reader.ts";
import type { ByteWriter } from "./bytes/byte_writer.ts";
import { PackraftError } from "./errors.ts";

/** Encodes and decodes values of type `T`. */
export interface Codec<T> {
  // Properties rather than methods, so that `T` is invariant and a missing or extra field fails to compile.
  /** Appends `value`. Throws {@linkcode PackraftError} if it is invalid. */
  readonly write: (writer: ByteWriter, value: T) => void;
  /** Reads the next value. Throws {@linkcode PackraftError} on invalid input. */
  readonly read: (reader: ByteReader) => T;
}

/** One field of a record. */
export interface Field {
  /** The property name. It always comes from a schema in drafty's source, and never from input. */
  readonly name: string;
  readonly codec: Codec<unknown>;
  /** The value to encode if the field is absent. Only an optional field has one. */
  readonly empty?: unknown;
}

type RecordCodec = Codec<Record<string, unknown>>;

/** Returns the fastest codec that the runtime allows, for the fields that `listFields` returns. */
export function createRecordCodec<T>(listFields: () => readonly Field[]): Codec<T> {
  // A process uses few of the record types, so each codec is built on first use. `build` then overwrites the
  // `write` and `read` stubs below, so that later calls go straight to the built codec.
  let built: RecordCodec | undefined;
  const codec: RecordCodec = {
    write: (writer, record) => build().write(writer, record),
    read: (reader) => build().read(reader),
  };
  function build(): RecordCodec {
    if (deferredRecords > 0) {
      deferredRecords--;
      return createLoopCodec(listFields()); // and keep the stubs
    }
    built ??= canGenerateCode() ? generateCodec(listFields()) : createLoopCodec(listFields());
    return Object.assign(codec, built);
  }
  return codec as Codec<T>;
}

/** Returns a codec that loops over the fields. */
export function createLoopCodec(fields: readonly Field[]): RecordCodec {
  return {
    write(writer, record) {
      for (const { name, codec, empty } of fields) {
        try {
          codec.write(writer, empty === undefined ? record[name] : record[name] ?? empty);
        } catch (error) {
          throw inField(name, error);
        }
      }
    },
    read(reader) {
      const record: Record<string, unknown> = {};
      for (const { name, codec, empty } of fields) {
        try {
          const value = codec.read(reader);
          if (empty === undefined || !isEmpty(value)) record[name] = value;
        } catch (error) {
          throw inField(name, error);
        }
      }
      return record;
    },
  };
}

/**
 * Returns a codec that names each field in its code. For a record with a `key` and an optional `database`,
 * the code is:
 *
 * ```text
 * const { codec: codec0, empty: empty0 } = fields[0];
 * const { codec: codec1, empty: empty1 } = fields[1];
 * return {
 *   write(writer, record) {
 *     let name;
 *     try {
 *       name = "key";
 *       codec0.write(writer, record["key"]);
 *       name = "database";
 *       codec1.write(writer, record["database"] ?? empty1);
 *     } catch (error) {
 *       throw inField(name, error);
 *     }
 *   },
 *   read(reader) {
 *     let name;
 *     try {
 *       name = "key";
 *       const value0 = codec0.read(reader);
 *       name = "database";
 *       const value1 = codec1.read(reader);
 *       const record = { "key": value0 };
 *       if (!isEmpty(value1)) record["database"] = value1;
 *       return record;
 *     } catch (error) {
 *       throw inField(name, error);
 *     }
 *   },
 * };
 * ```
 */
function generateCodec(fields: readonly Field[]): RecordCodec {
  const declarations: string[] = [];
  const writes: string[] = [];
  const reads: string[] = [];
  // An object literal is the fastest way to build the record, but it cannot leave a field out. So the literal
  // ends at the first optional field, and the remaining fields are assigned in order.
  const literalFields: string[] = [];
  const assignments: string[] = [];

  for (const [i, field] of fields.entries()) {
    const name = JSON.stringify(field.name);
    const isOptional = field.empty !== undefined;
    const value = isOptional ? `record[${name}] ?? empty${i}` : `record[${name}]`;

    declarations.push(`const { codec: codec${i}, empty: empty${i} } = fields[${i}];`);
    writes.push(`name = ${name};`, `codec${i}.write(writer, ${value});`);
    reads.push(`name = ${name};`, `const value${i} = codec${i}.read(reader);`);

    if (isOptional) assignments.push(`if (!isEmpty(value${i})) record[${name}] = value${i};`);
    else if (assignments.length > 0) assignments.push(`record[${name}] = value${i};`);
    else literalFields.push(`${name}: value${i}`);
  }

  const source = `
    ${declarations.join("\n")}
    return {
      write(writer, record) {
        let name;
        try {
          ${writes.join("\n")}
        } catch (error) {
          throw inField(name, error);
        }
      },
      read(reader) {
        let name;
        try {
          ${reads.join("\n")}
          const record = { ${literalFields.join(", ")} };
          ${assignments.join("\n")}
          return record;
        } catch (error) {
          throw inField(name, error);
        }
      },
    };`;
  return new Function("fields", "isEmpty", "inField", source)(fields, isEmpty, inField);
}

/**
 * Whether codecs may be generated with `new Function`. Undefined until the first codec is built or
 * `disableCodeGeneration` is called.
 */
let isGenerationAllowed: boolean | undefined;

function canGenerateCode(): boolean {
  if (isGenerationAllowed === undefined) {
    try {
      new Function("");
      isGenerationAllowed = true;
    } catch {
      // For example, Node was started with --disallow-code-generation-from-strings.
      isGenerationAllowed = false;
    }
  }
  return isGenerationAllowed;
}

/**
 * Makes every record use the slower loop codec, without trying to generate code. This is for a web page whose
 * Content Security Policy forbids code generation, because the browser reports even one attempt as a
 * violation.
 */
export function disableCodeGeneration(): void {
  if (isGenerationAllowed !== undefined) {
    throw new Error("disableCodeGeneration() must be called before any record is encoded or decoded");
  }
  isGenerationAllowed = false;
}

/** How many more records are encoded or decoded before any codec is generated. */
let deferredRecords = 0;

/**
 * Makes the next `count` records use the loop codec. This is for a process that is likely to exit after a few
 * messages, which is too soon for a generated codec to repay the time that it takes to compile.
 */
export function deferCodeGeneration(count: number): void {
  deferredRecords = count;
}

/** Whether an optional field is empty. */
export function isEmpty(value: unknown): boolean {
  return !value || (value as ArrayLike<unknown>).length === 0;
}

/** Prefixes the error message with the field name, building a path such as `entries: data: …`. */
function inField(name: string, error: unknown): unknown {
  if (!(error instanceof PackraftError)) return error;
  return new PackraftError(error.code, `${name}: ${error.message}`);
}
