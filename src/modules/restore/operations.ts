/**
 * Which operations restore a running cluster. The node that was asked for the restore sends them. Each but the first names its
 * restore by the index of that first one.
 */
import type { ModuleOperation } from '../../wire/module-operation.ts';

function operation(code: number, name: string): ModuleOperation {
  return { code, name: `restore.${name}`, since: 2, role: 'admin' };
}

/** No arguments. Writes are refused from the next entry on. */
export const PAUSE: ModuleOperation = operation(120, 'pause');
/** The restore, the number of a page behind the database's end, whole pages from there on. With none it only renews the pause. */
export const STAGE: ModuleOperation = operation(121, 'stage');
/** The restore, count and hash of the restored pages, the least that fences and versions go on from. */
export const SWITCH: ModuleOperation = operation(122, 'switch');
/** The restore. */
export const CANCEL: ModuleOperation = operation(123, 'cancel');

/** All of them. */
export const RESTORE_OPERATIONS: readonly ModuleOperation[] = [PAUSE, STAGE, SWITCH, CANCEL];
