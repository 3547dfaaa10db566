/** Which requests the calls of `db.backups` stand for, and how long a full copy is waited for. */
import type { BackupRequest } from '../node/backup-contract.ts';
import type { RestoreRequest } from '../node/restore-contract.ts';
import type { Backups, CallOptions } from './contract.ts';

const CREATE_MS = 3_600_000;

/** See `Backups`. */
export function createBackups(
  ask: <T>(request: BackupRequest, options?: CallOptions) => Promise<T>,
): Backups {
  async function replay<T>(
    op: 'restore' | 'verify',
    { signal, timeoutMs = CREATE_MS, at, ...rest }: RestoreRequest & CallOptions,
  ): Promise<T> {
    return ask({ ...rest, op, at: at instanceof Date ? at.toJSON() : at }, { signal, timeoutMs });
  }
  return {
    verify: (options = {}) => replay('verify', options),
    restore: (options) => replay('restore', options),
    create: (options) => ask({ op: 'create' }, { timeoutMs: CREATE_MS, ...options }),
    flush: (options) => ask({ op: 'flush' }, options),
    list: (options) => ask({ op: 'list' }, options),
    async *download(name, options) {
      yield* (await import('./backup-download.ts')).download(
        (request) => ask(request, options),
        name,
      );
    },
  };
}
