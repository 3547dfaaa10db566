/** Passes backup requests to a node. */

import type { Deadline } from '../util/deadline.ts';
import { QuorliteError } from '../util/error.ts';
import type { BackupRequest } from './backup-contract.ts';
import type { Callback, NodeService } from './contract.ts';

/** Replaces a default timeout. The S3 client and each write detect a stall by themselves. */
const TRANSFER_MS = 86_400_000;

/** Whether a backup request acts on the selected database. The others concern the whole cluster. */
export function isDatabaseBackupRequest({ op }: { readonly op?: unknown }): boolean {
  return op === 'restore' || op === 'restoreTables' || op === 'searchLog';
}

/** Throws `NOT_SUPPORTED` if the node has no backup configured. */
export function askBackups<T>(
  { backups, databaseId }: NodeService,
  request: BackupRequest,
  { timeoutMs, waitForLongWrites }: Deadline,
  done: Callback<T>,
): void {
  if (!backups) throw new QuorliteError('NOT_SUPPORTED', 'this node has no backup configured');
  const isTransfer = waitForLongWrites && backups.detectsStalls && request.op !== 'list';
  const isBound = databaseId && isDatabaseBackupRequest(request);
  const bound = isBound ? { ...request, databaseId } : request;
  backups.ask(bound, isTransfer ? Math.max(timeoutMs, TRANSFER_MS) : timeoutMs).then(
    (answer) => done(null, answer as T),
    (error) => done(error, null),
  );
}
