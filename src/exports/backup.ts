/**
 * `quorlite/backup`: backups for nodes in Durable Objects. Node.js, Deno and Bun need no import.
 */
export type { BackupBucket } from '../backup/stores/r2.ts';
export { backups, type WorkerBackupConfig } from '../runtime/workerd/backups.ts';
