/**
 * packraft is drafty's binary wire format. It has no dependencies, needs no permissions and runs in any
 * JavaScript runtime. See `docs/reference/protocol.md` for the specification and `packraft/vectors.json` for
 * test vectors.
 *
 * This entry point has what a client needs: framing, requests and responses, and the store's commands,
 * queries and results. `examples/packraft/client.ts` uses nothing else. Most applications want
 * `@drafty/drafty/client` instead.
 *
 * **Unstable.** The bytes on the wire are stable, but these TypeScript names may change in any release; see
 * `docs/reference/stability.md`.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 * import { encodePacket, type Packet, PacketReader } from "@drafty/drafty/packraft";
 *
 * const packet: Packet = {
 *   family: "request",
 *   envelope: { transactionId: "t1" },
 *   message: { type: "GetRequest", key: new TextEncoder().encode("color"), mode: "leader" },
 * };
 * const reader = new PacketReader();
 * reader.push(encodePacket(packet));
 * assertEquals(reader.next(), packet);
 * ```
 *
 * @module
 */
export { prefixEnd } from "./bytes/byte_order.ts";
export { ByteReader } from "./bytes/byte_reader.ts";
export { ByteWriter } from "./bytes/byte_writer.ts";
export { DraftyError, type Fault } from "./drafty_error.ts";
export { PackraftError, type PackraftErrorCode } from "./errors.ts";
export { encodePacket, PROTOCOL_VERSION } from "./frame.ts";
export {
  CLIENT_ID_BYTES,
  MAX_COMMAND_BYTES,
  MAX_KEY_BYTES,
  MAX_USER_KEY_BYTES,
  MAX_VALUE_BYTES,
} from "./limits.ts";
export type {
  BackupRequest,
  ChangeMembersRequest,
  ClientRequest,
  ConsentRequest,
  ConsoleRequest,
  DeleteRequest,
  ForwardRequest,
  GetRequest,
  HelloRequest,
  MachineField,
  MembersRequest,
  PingRequest,
  PutManyRequest,
  PutRequest,
  QueryRequest,
  ReadMode,
  SessionFields,
  SnapshotRequest,
  StatusRequest,
  SubmitRequest,
  SubscribeRequest,
  TransferRequest,
  UnsubscribeRequest,
} from "./messages/client_requests.ts";
export type {
  ClaimResponse,
  ClientResponse,
  ConsentResponse,
  ConsoleResponse,
  DeleteResponse,
  GetResponse,
  HelloResponse,
  KeepAliveResponse,
  MembersResponse,
  PingResponse,
  PutManyResponse,
  PutResponse,
  QueryResponse,
  RedirectResponse,
  SnapshotResponse,
  StatusResponse,
  SubmitResponse,
  SubscribeResponse,
  TransferResponse,
  UnsubscribeResponse,
} from "./messages/client_responses.ts";
export type { ErrorResponse } from "./messages/error_response.ts";
export { CLAIM_FEATURE, KEEP_ALIVE_FEATURE } from "./messages/feature_levels.ts";
export {
  ALIAS_REPORT,
  type AliasedLease,
  type AliasQuery,
  type AliasReport,
  type Comparison,
  HISTORY_PAGE,
  HISTORY_REPORT,
  HISTORY_RESULT,
  type HistoryEntry,
  type HistoryPage,
  type HistoryRead,
  type HistoryReport,
  type HistoryResult,
  type Operation,
  type Retention,
  type Transaction,
} from "./messages/history_messages.ts";
export type { ClientEnvelope, ClientRequestOf, ClientResponseOf, Packet } from "./messages/messages.ts";
export type {
  AgeFields,
  EventReport,
  FollowerReport,
  RateReport,
  StatusNumber,
  TrafficReport,
  VoteReport,
  WriteBlock,
} from "./messages/node_reports.ts";
export {
  type Debounce,
  MESSAGE_CONTROLS,
  type MessageControls,
  type OutcomeKey,
  type SettingChange,
  type Settings,
  type StoredSettings,
  type TenantLimits,
} from "./messages/queue_controls.ts";
export {
  ACTIVITY_MINUTES,
  type ChangeMessages,
  type ClaimUpdate,
  type ConfigureQueue,
  type ConfigureTenant,
  type Consume,
  DELIVERIES,
  type Deliveries,
  FAILURE_TOTALS,
  type FailureTotals,
  type GroupListing,
  type GroupQuery,
  type JobClaim,
  type JobResult,
  MESSAGE_LISTING,
  MESSAGE_QUERY,
  type MessageId,
  type MessageListing,
  type MessageQuery,
  OUTCOME_COUNTS,
  type OutcomeCounts,
  type Purge,
  type PurgeGroup,
  QUEUE_ACTIVITY,
  QUEUE_DATABASE,
  QUEUE_MESSAGE,
  QUEUE_NAME,
  QUEUE_REPORT,
  QUEUE_RESULT,
  type QueueActivity,
  type QueueMessage,
  type QueueName,
  type QueueReport,
  type QueueResult,
  type RetryTenant,
  type TenantGroupQuery,
  type TenantListing,
  type TenantName,
  type TenantQuery,
  type UpdateResult,
} from "./messages/queue_messages.ts";
export type {
  ClusterFields,
  Configuration,
  Endpoint,
  KeyValue,
  Member,
  Membership,
  RoleName,
  VoteRejection,
} from "./messages/records.ts";
export { type Encoding, type KeyRange, LOCK_DATABASE } from "./messages/store_fields.ts";
export {
  type AcquireLock,
  ANY_VERSION,
  type Atomic,
  ATOMIC_RESULT,
  type AtomicResult,
  type Check,
  DATABASE_REPORT,
  type DatabaseReport,
  type ExpiryFields,
  type Fence,
  type KeyMetadata,
  LEASE_REPORT,
  type LeaseReport,
  LOCK_RESULT,
  type LockResult,
  type Mutation,
  MUTATION_DEFAULTS,
  type Numbered,
  type Range,
  type Read,
  READ_RESULT,
  type ReadMany,
  type ReadResult,
  type RevisionFields,
  STORE_COMMANDS,
  STORE_QUERIES,
  type StoreCommands,
  type StoredEntry,
  type StoreQueries,
  type Watch,
  WATCH_EVENTS,
  type WatchEvents,
} from "./messages/store_messages.ts";
export { formatVersionstamp, parseVersionstamp } from "./messages/versionstamps.ts";
export { PacketReader, type PacketReaderOptions } from "./packet_reader.ts";
export type { Codec } from "./record_codec.ts";
export type { Schema, Shape } from "./schema.ts";
