/**
 * The base class of drafty's errors. Callers should branch on `code`, `fault` and the subclass's fields
 * instead of parsing messages. Messages are one line and never mention CLI commands; the CLI adds those
 * hints.
 *
 * @module
 */
import { printable } from "./printable.ts";

/** The party or component responsible for an error. */
export type Fault =
  /** The calling program passed an invalid argument or request. */
  | "caller"
  /** The node's configuration, data directory or addresses need fixing. */
  | "operator"
  /** The host has a problem, such as a failed or full disk. */
  | "machine"
  /** Too few nodes are running or can reach each other. */
  | "cluster"
  /** The remote end sent invalid data. */
  | "sender"
  /** drafty or a state machine has a bug. */
  | "program";

/**
 * The base class of drafty's own errors. Some parts throw plain errors on purpose, such as `Error` or
 * `TypeError`: the Deno KV API, which imitates Deno's errors, the key and value encoders, and the recipes.
 */
export abstract class DraftyError extends Error {
  /** A stable, machine-readable error code. */
  abstract readonly code: string;
  /** The responsible party. */
  abstract readonly fault: Fault;

  /** Escapes the unprintable characters in `message`, which may quote any name. */
  constructor(message: string, options?: ErrorOptions) {
    super(printable(message), options);
  }
}

shareAcrossCopies({ DraftyError });

/** The message of an error, also of another realm's, or the text of any other thrown value. */
export function errorMessage(thrown: unknown): string {
  try {
    return String((thrown as Partial<Error> | undefined)?.message ?? thrown);
  } catch {
    return `a value of type ${typeof thrown}`; // String() throws for an object without a prototype
  }
}

/**
 * Makes `instanceof` accept instances from another copy of this package. A web framework may bundle the
 * package once per route, while all routes share one client, whose errors then belong to the first route's
 * classes.
 *
 * @param classes by name, because a minifier changes a class's own `name`
 */
export function shareAcrossCopies(classes: Record<string, { readonly prototype: object }>): void {
  for (const [name, Class] of Object.entries(classes)) {
    const brand = Symbol.for(`drafty.${name}`);
    Object.defineProperty(Class.prototype, brand, { value: true });
    Object.defineProperty(Class, Symbol.hasInstance, {
      value(this: unknown, value: unknown): boolean {
        // A subclass inherits this method, and must not accept every instance of its parent.
        if (this !== Class) return Function.prototype[Symbol.hasInstance].call(this, value);
        return typeof value === "object" && value !== null && brand in value;
      },
    });
  }
}
