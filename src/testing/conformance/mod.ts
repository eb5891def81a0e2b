/**
 * Conformance testing for custom state machines. See {@linkcode checkStateMachine}.
 *
 * @module
 */
export { DraftyError, type Fault } from "../../../packraft/mod.ts";
export { ConformanceError } from "./errors.ts";
export { checkStateMachine, type StateMachineSamples } from "./machine_check.ts";
export type {
  CommandContext,
  EntryContext,
  LoggedTime,
  Principal,
  StateMachine,
  Subscription,
} from "../../state_machine/mod.ts";
