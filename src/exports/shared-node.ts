/** Exports shared by the entry points for Node.js, Deno, Bun and browsers. */

export type { ReadFunction, ReadFunctions } from '../../wasm/engine.ts';
export type {
  BackupConfig,
  S3Credentials,
  S3CredentialsProvider,
} from '../config/backup-config.ts';
export type { TlsConfig } from '../config/tls-config.ts';
export type {
  HoldReason,
  OfflineCalls,
  OfflineClient,
  OfflineNode,
  Provisional,
  QueuedWrite,
  RejectedWrite,
  SharedDataStatus,
  Sync,
  SyncStatus,
} from '../features/devices/offline/contract.ts';
export type {
  AdminRequest,
  AppliedChange,
  ClusterStatus,
  Consistency,
  MemberChangeFlags,
  MemberRequest,
  MemberStatus,
  Metric,
} from '../node/contract.ts';
export { createLogger, type Logger, type LogLevel } from '../platform/logger.ts';
export * from './shared-client.ts';
