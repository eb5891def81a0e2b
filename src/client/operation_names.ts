/**
 * Tells an application which of its calls failed. A timeout is detected in a timer, far below the public methods, so
 * neither its message nor its stack would show whether it belongs to a `get()` or an `enqueue()`.
 *
 * @module
 */
import { ClaimLostError, ClientError, LeaseLostError } from "../calls/mod.ts";

/** Adds the operation to a client error, and returns the error. A `put()` that fails inside `elect()` keeps its name. */
export function nameError(operation: string, error: unknown): unknown {
  if (!(error instanceof ClientError) || error.operation !== undefined) return error;
  // These are abort reasons, which every call with that signal shares.
  if (error instanceof LeaseLostError || error instanceof ClaimLostError) return error;
  error.operation = operation;
  const method = operation.slice(operation.indexOf(".") + 1);
  if (!error.message.includes(`${method}()`)) error.message = `${operation}(): ${error.message}`;
  // From here, the runtime can follow the promises to the application's `await`.
  Error.captureStackTrace?.(error, nameError);
  return error;
}

/** Returns a rejection handler that names the error and throws it again. */
export function rethrowAs(operation: string): (error: unknown) => never {
  return (error) => {
    throw nameError(operation, error);
  };
}

/** Makes each method of `target` name the errors that it throws, or with which its promise or generator rejects. */
export function nameErrorsOfMethods(target: object, prefix = ""): void {
  for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors(target))) {
    if (name === "constructor" || typeof value !== "function") continue;
    Object.defineProperty(target, name, { value: withErrorHandler(value, rethrowAs(prefix + name)) });
  }
}

type Method = (this: unknown, ...args: unknown[]) => unknown;

function withErrorHandler(method: Method, rethrow: (error: unknown) => never): Method {
  return function (...args) {
    try {
      // Not `instanceof Promise`: some frameworks replace the global class.
      const result = method.apply(this, args) as (Partial<Promise<unknown>> & { next?: Method }) | undefined;
      if (result?.catch !== undefined) return result.catch(rethrow);
      if (result?.next !== undefined) result.next = withErrorHandler(result.next, rethrow);
      return result;
    } catch (error) {
      rethrow(error);
    }
  };
}
