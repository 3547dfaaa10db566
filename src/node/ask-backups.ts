/** Passes backup requests to a node. */
import { QuorliteError } from '../wire/error.ts';
import type { BackupRequest } from './backup-contract.ts';
import type { Callback, NodeService } from './contract.ts';

/** Throws `NOT_SUPPORTED` if the node has no backup configured. */
export function askBackups<T>(
  { backups }: NodeService,
  request: BackupRequest,
  timeoutMs: number,
  done: Callback<T>,
): void {
  if (!backups) throw new QuorliteError('NOT_SUPPORTED', 'this node has no backup configured');
  backups.ask(request, timeoutMs).then(
    (answer) => done(null, answer as T),
    (error) => done(error, null),
  );
}
