/**
 * The key-value store: one state machine.
 *
 * @module
 */
export {
  type Command,
  decodeCommand,
  encodeCommand,
  isSingleWrite,
  type KeyValueCommand,
} from "./command.ts";
export { textOfCommand } from "./command_text.ts";
export { KeyValueMachine } from "./key_value_machine.ts";
export { Store } from "./store.ts";
