/** Exports shared by all entry points that have a client: types, SQL helpers and errors. */

export type {
  Backups,
  BatchOptions,
  BatchResult,
  CallOptions,
  Client,
  DecodeOptions,
  ExecuteOptions,
  ExecuteResult,
  ExportOptions,
  FencingOptions,
  IntegerMode,
  Invalidated,
  LiveOptions,
  MemberOptions,
  MigrateOptions,
  MigrateResult,
  OrmLiveOptions,
  Query,
  QueryOptions,
  ReadOptions,
  Row,
  RunOptions,
  RunResult,
  Sql,
  TxnOptions,
  TypedSql,
  WriteOptions,
} from '../client/contract.ts';
export type { Decode, Decoder } from '../client/decode.ts';
export type {
  ImportFile,
  ImportInput,
  ImportOptions,
  ImportPlan,
  ImportProgress,
  ImportResult,
} from '../client/import-contract.ts';
export type {
  BeginOptions,
  CommitOperation,
  InteractiveTransaction,
  StatementOptions,
} from '../client/interactive/contract.ts';
export type {
  LiveQuery,
  LiveRows,
  OrmQuery,
  OrmRow,
  QueryCache,
  QueryCacheOptions,
  QueryCacheStats,
} from '../client/live/contract.ts';
export type {
  Cache,
  CacheDeleteOptions,
  CacheEntry,
  CacheOptions,
  CacheResult,
  CacheSetOptions,
} from '../client/modules/cache/client.ts';
export type { Change, ChangeEvent, ChangeOptions } from '../client/modules/changes/client.ts';
export type {
  AddOptions,
  Counter,
  CounterEntry,
  CounterResult,
  SetOptions,
} from '../client/modules/counters.ts';
export type {
  CreateDatabaseOptions,
  DatabaseLimitChanges,
  Databases,
  ForkOptions,
  ListDatabasesOptions,
} from '../client/modules/databases.ts';
export type { LeadOptions, Lock, LockEntry, LockOptions } from '../client/modules/locks/client.ts';
export type { TokenEntry, TokenOptions, Tokens } from '../client/modules/tokens.ts';
export type {
  ListenOptions,
  NotifyOptions,
  TopicEntry,
  TopicEvent,
  Topics,
} from '../client/modules/topics/client.ts';
export type { ConsumeOptions, GroupEntry, GroupEvent } from '../client/modules/topics/consume.ts';
export type {
  WebhookEntry,
  Webhooks,
  WebhookTarget,
  WebhookUpdate,
} from '../client/modules/webhooks.ts';
export { real } from '../client/real.ts';
export { ref } from '../client/ref.ts';
export type { SequenceEntry, Sequences } from '../client/sequences.ts';
export { sql } from '../client/sql.ts';
export { toDate } from '../client/to-date.ts';
export { withDecoding } from '../client/with-decoding.ts';
export type {
  ActOptions,
  ShareResult,
  SharingCalls,
} from '../features/devices/sharing/client/contract.ts';
export {
  type ActionArgument,
  type ActionStatement,
  type ArgumentType,
  defineSharing,
  type SharedTable,
  type SharingAction,
  type SharingDefinition,
  type SharingMembers,
} from '../features/devices/sharing/wire/definition.ts';
export type {
  ActionArgs,
  ActionCall,
  ActionName,
  WithCall,
} from '../features/devices/sharing/wire/definition-calls.ts';
export type {
  BackupEntry,
  BackupGap,
  BackupLogMatches,
  BackupLogSearch,
  BackupMoment,
  BackupStatus,
  DeleteBackupsRequest,
  DeletedBackups,
  LoggedStatement,
  LogMatch,
  LogSearch,
  TableChange,
} from '../node/backup-contract.ts';
export type {
  RestoreRequest,
  RestoreResult,
  TableRestoreRequest,
  TableRestoreResult,
  Verification,
  VerifyRequest,
} from '../node/restore-contract.ts';
export type { RunningStatement, StatementList } from '../node/statements-contract.ts';
export type { DroppedTrigger } from '../sql/dropped-triggers.ts';
export type { MigrationDialect } from '../sql/migration-dialect.ts';
export type { Constraint, ConstraintKind } from '../util/constraint.ts';
export { type ErrorCode, type Outcome, QuorliteError } from '../util/error.ts';
export type { Grant, Right, TokenLimits } from '../wire/access/grant.ts';
export type { TokenFunction } from '../wire/access/token-format.ts';
export type {
  DatabaseFile,
  DatabaseInfo,
  DatabaseLimits,
  DatabaseMove,
  ExceededLimit,
} from '../wire/databases.ts';
export type { Expectation } from '../wire/expectation.ts';
export type { HeldLock } from '../wire/held-lock.ts';
export type { LimitPreset } from '../wire/limit-presets.ts';
export type { ListOptions } from '../wire/module-operation.ts';
export type { CacheChange, CacheCondition } from '../wire/modules/cache.ts';
export type { EncodingOptions, ValueEncoding } from '../wire/modules/content.ts';
export type { CounterChange } from '../wire/modules/counters.ts';
export type { TopicNotice, TopicReceipt } from '../wire/modules/topics/operations.ts';
export type { Guard, Migration, Statement } from '../wire/operation.ts';
export type { Column } from '../wire/result.ts';
export type { Params, Real, Ref, SqlInput, SqlValue } from '../wire/value.ts';
export { toVector } from '../wire/vector-value.ts';
