/**
 * Operations that restore a backup into a running cluster, sent by the restoring node. All but
 * `PAUSE` identify the restore by the index of its `PAUSE`.
 */
import type { ModuleOperation } from '../module-operation.ts';

function operation(code: number, name: string): ModuleOperation {
  return { code, name: `restore.${name}`, since: 2, role: 'admin' };
}

/** No arguments. Writes are refused from the next entry on. */
export const PAUSE: ModuleOperation = operation(120, 'pause');
/**
 * Restore, first page number (past the end of the database), whole pages. Without pages it only
 * renews the pause.
 */
export const STAGE: ModuleOperation = operation(121, 'stage');
/** Restore, page count, hash of the restored pages, floor for fencing tokens and versions. */
export const SWITCH: ModuleOperation = operation(122, 'switch');
/** Restore. */
export const CANCEL: ModuleOperation = operation(123, 'cancel');

export const RESTORE_OPERATIONS: readonly ModuleOperation[] = [PAUSE, STAGE, SWITCH, CANCEL];
