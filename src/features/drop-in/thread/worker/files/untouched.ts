/** The file of a database that is not mirrored. It is a placeholder, so that no other program takes it for the database. */
import { statSync } from 'node:fs';
import { QuorliteError } from '../../../../../util/error.ts';
import { withMirrorLock } from '../../../mirror/lock.ts';
import { createPlaceholder, placePlaceholder } from '../../../mirror/placement.ts';
import { isRecordOf, stateOf } from '../../../mirror/sidecar.ts';
import { hasData, inspect } from '../../../mirror/stamp.ts';
import { notice } from '../log.ts';
import type { Provisioner } from '../provision.ts';
import { hasCode } from '../retry.ts';
import { expectNoWalUser } from '../wal-users.ts';
import type { Location } from './locator.ts';
import { changedOutside, command } from './messages.ts';

export interface Opening {
  readonly wasImported: boolean;
  readonly isReadOnly: boolean;
  readonly timeoutMs: number;
}

/**
 * Puts the placeholder at the path, and keeps a file with data in the sidecar. Throws `CONFIG_INVALID` if another program has
 * written to the file since the last opening.
 */
export async function openUnmirrored(location: Location, opening: Opening): Promise<void> {
  const { path, name, cluster, id, sidecar, record, found } = location;
  const { wasImported, isReadOnly, timeoutMs } = opening;
  if (found.kind === 'missing' && isReadOnly) return;
  const isRecorded =
    !wasImported && record?.path === path && isRecordOf(record, { cluster, database: id! });
  const state = stateOf(path);
  const isUnchanged = isRecorded && record.state === state;
  if (isRecorded && !isUnchanged && hasData(found) && hasData(inspect(path)))
    throw changedOutside(path, name);
  if (isUnchanged && state !== '' && !hasData(found)) return;
  try {
    // For programs that test whether their file exists.
    if (found.kind === 'missing') createPlaceholder(path);
    await withMirrorLock(sidecar, timeoutMs, async () => {
      const now = inspect(path);
      // Another process on this machine may have been faster, or have made it a mirror.
      if (now.stamp?.database === id || !statSync(path).isFile()) return;
      await expectNoWalUser(path);
      if (hasData(now) && stateOf(path) !== state) throw changedOutside(path, name);
      const keptName = placePlaceholder(sidecar);
      const kept = keptName && ([keptName, stateOf(sidecar.pathOf(keptName))] as const);
      sidecar.writeRecord({
        cluster,
        id: id!,
        database: name,
        kept: kept || sidecar.readRecord()?.kept,
      });
      if (keptName !== null)
        notice(
          `${path} ${wasImported ? 'was imported into' : 'belongs to'} the database ${name}, which has no mirror. The file is kept as ${sidecar.pathOf(keptName)}. To have the current data at its path, run: ${command('file', 'fetch', path)}`,
        );
    });
  } catch (error) {
    // The disk may be read-only, which the database is not.
    if (hasCode(error, 'CONFIG_INVALID') || hasCode(error, 'BAD_REQUEST')) throw error;
  }
}

/**
 * For the application's call on a file that is not a mirror. A copy would lack the database's data, and a delete, rename or
 * overwrite would not reach it.
 */
export async function expectNoUnmirroredData(
  provisioner: Provisioner,
  { path, name, id }: Location,
): Promise<void> {
  if (id === null || !(await provisioner.isUsed(name))) return;
  throw new QuorliteError(
    'NOT_SUPPORTED',
    `${path} is not a mirror of its database ${name}, so it was not read or changed`,
    { hint: `to make it one, stop the application, and run: ${command('file', 'fetch', path)}` },
  );
}
