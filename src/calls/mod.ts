/**
 * Typed calls on the key-value store, with their validation, sessions and errors. It opens no connection: the
 * client sends these calls over packraft, and a node's service makes them on its own replica.
 *
 * @module
 */
export {
  AtomicOperation,
  commitDelete,
  commitDeleteRange,
  commitIncrement,
  type CommitResult,
  commitTouch,
  commitUpdate,
  EXPIRY_OPTIONS,
  type ExpiryOptions,
  SUM_BOUNDS,
  type SumBounds,
  versionToCheck,
} from "./atomic_operation.ts";
export { asPartlyDone, settleWrites } from "./partial_work.ts";
export { decodeData, Entry, type EntryFields, formatAsText, MAX_DATE_MS, parseJsonValue } from "./entry.ts";
export {
  ClaimLostError,
  type ClaimLostReason,
  clientClosed,
  ClientClosedError,
  ClientError,
  type ClientErrorCode,
  ClusterMismatchError,
  CompactedError,
  FailedPreconditionError,
  ForbiddenError,
  formatCause,
  KeyExpiredError,
  LeaseLostError,
  LockBusyError,
  type MessageParts,
  NoLeaderError,
  NonRetryableError,
  NoSpaceError,
  OutcomeUnknownError,
  PermissionError,
  ProtocolError,
  QuotaExceededError,
  RejectedError,
  RequestError,
  SessionLostError,
  SlowConsumerError,
  TimeoutError,
  toClientError,
  UnauthenticatedError,
  UnreachableError,
} from "./errors.ts";
export {
  historyError,
  type HistoryReason,
  isRejection,
  MAX_BRANCH_OPERATIONS,
  MAX_SORTED_KEYS,
  MAX_SORTED_VALUE_BYTES,
  MAX_TTL_SECONDS,
  retryIfCompacted,
} from "./history/errors.ts";
export { decodeHistoryResult, HistoryClient } from "./history/history_client.ts";
export {
  aheadError,
  decodePastPages,
  findWatchStart,
  futureError,
  type GetOptions,
  type ParsedPoint,
  parsePoint,
  type PointInTime,
  readPast,
  toPastRead,
} from "./history/reads.ts";
export {
  checkKey,
  EMPTY,
  type KeySpan,
  type RangeRequest,
  type RangeResponse,
  type RevisionEvent,
  toHistoryRead,
  toKeyRange,
  toUnsigned,
  toWatchedRange,
  type WatchRequest,
} from "./history/requests.ts";
export {
  checkedBytes,
  checkedKey,
  checkedLine,
  checkedMachine,
  checkedValue,
  isBytes,
  toBytes,
} from "./inputs.ts";
export {
  boundsToDelete,
  checkedDatabase,
  decodeKey,
  type DeleteSelector,
  type Key,
  keyBounds,
  keyBytes,
  nextKey,
  quoteKey,
  type Selector,
  SELECTOR_OPTIONS,
  selectorBounds,
} from "./keys.ts";
export {
  type DataEncoding,
  defaultEncoding,
  encodeData,
  type EncodedValue,
  encodedValue,
  encodeParsedJson,
  encodeText,
  JOB_ENCODING,
  type Value,
} from "./values.ts";
export { decodeContender, decodeLockKey, encodeLockName } from "./lock_entries.ts";
export {
  type AfterOptions,
  checkedDelayMs,
  checkedIntervalMs,
  checkedQueueName,
  createEnqueue,
  encodePayload,
  ENQUEUE_OPTIONS,
  type EnqueueMutation,
  type EnqueueOptions,
  type OutcomeOptions,
} from "./enqueues.ts";
export { formatJobError, RetryLaterError } from "./job_errors.ts";
export { addClaims, encodeErrorSummary, encodeJobResult, encodeRequestResult } from "./job_results.ts";
export {
  checkedQueueState,
  createQueueCalls,
  describeDetails,
  describeJob,
  type Enqueued,
  formatChecksum,
  type FoundJob,
  type JobRecord,
  MIN_CLAIM_TTL_MS,
  parseChecksum,
  parseJobId,
  QueueCalls,
  type QueueCommandResult,
  type QueueStats,
} from "./queue_calls.ts";
export {
  type ControlOptions,
  decodeControls,
  type Deduplication,
  DEDUPLICATION_ENDS,
  encodeGroup,
  encodeTenant,
  type GroupInfo,
  type JobStats,
  type JobWait,
  type TenantStats,
  toOptionalDate,
} from "./queue_controls.ts";
export {
  encodeConfiguration,
  encodeTenantConfiguration,
  QUEUE_SETTINGS,
  type QueueConfiguration,
  type QueueSettings,
  type RateLimit,
  type Setting,
  type SettingValue,
  TENANT_SETTINGS,
  type TenantConfiguration,
  type TenantSettings,
} from "./queue_settings.ts";
export { type EventBatch, type QueryResult, type ReadAge, readAge } from "./read_results.ts";
export {
  createClaimLostError,
  explainOldNode,
  isTransient,
  REJECTION_MESSAGES,
  toRejectedError,
} from "./rejections.ts";
export { type QueueClock, WriteQueue } from "./session/write_queue.ts";
export { type SessionWrite, type WriteSession, WriteWindow } from "./session/write_window.ts";
export {
  type Completion,
  decodeResult,
  encodeCommand,
  encodeQuery,
  type ReadResult,
  StoreCalls,
  type StreamedReadOptions,
  type SubmitOptions,
  type SubmitResult,
  type WatchChange,
  type WatchResponse,
  type WriteResult,
} from "./store_calls.ts";
export {
  CALL_OPTIONS,
  type CallOptions,
  checkInteger,
  describeKind,
  describeType,
  formatValue,
  type HasResult,
  isFenced,
  isRecord,
  isSignal,
  type JobHandle,
  type OptionSchema,
  pickCallOptions,
  pickReadOptions,
  pickWriteOptions,
  type ReadOptions,
  roundUp,
  suggestOption,
  validateOptions,
  WRITE_OPTIONS,
  type WriteOptions,
} from "./validation.ts";
export * from "./inventory.ts";
export { formatJobId } from "../encodings/mod.ts";
