/**
 * For the tests of programs that use drafty.
 *
 * @module
 */
export { DraftyError, type Fault } from "../../../packraft/mod.ts";
export { MachineCheckError } from "./errors.ts";
export { checkStateMachine, type MachineSamples } from "./machine_check.ts";
export type { CommandPlace, EntryPlace, LoggedTime, Principal, StateMachine, Subscription } from "../mod.ts";
