/**
 * Disables runtime code generation, which the page's Content Security Policy forbids. This is a module of its
 * own so that the worker can import it first: other modules already encode records while they load.
 *
 * @module
 */
import { disableCodeGeneration } from "../../packraft/mod.ts";

disableCodeGeneration();
