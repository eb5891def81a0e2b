/**
 * State machines: the contract, and what stands around every machine alike.
 *
 * @module
 */
export { checkedLength, inPages, MAX_PAGE_ITEMS, MAX_SHORT_ANSWER_BYTES, PAUSE } from "./response_pages.ts";
export { dueOf, passTimeAtOnce, restoreAtOnce } from "./checked_calls.ts";
export { digestOf, mixed, mixText, scrambled } from "./digests.ts";
export {
  MachineError,
  type MachineErrorCode,
  messageOf,
  OtherLevelsError,
  OutdatedProgramError,
  shownKind,
} from "./errors.ts";
export { estimateOf } from "./estimates.ts";
export { LoggedCommand, ownerName, type SessionFields, writeSession } from "./logged_command.ts";
export { OpaqueState } from "./opaque_state.ts";
export type { OwnRead, OwnRequests, OwnWrite, Read, Seen } from "./native_requests.ts";
export { type OnApplied, PREPARED_AT_ONCE, ReplicatedState } from "./replicated_state.ts";
export {
  type Done,
  MAX_CLIENTS,
  MAX_RESULTS_PER_CLIENT,
  MAX_SESSION_BYTES,
  type SessionLimits,
  Sessions,
  type SessionWrite,
  type WriteResult,
} from "./sessions.ts";
export { lastAppliedIn } from "./snapshot_pages.ts";
export {
  CLOCK_JITTER_MS,
  type CommandPlace,
  type EntryPlace,
  type LoggedTime,
  NO_RESULT,
  NO_TIME,
  type Principal,
  type StateMachine,
  type Subscription,
} from "./state_machine.ts";
