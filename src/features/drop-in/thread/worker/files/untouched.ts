/** Watches the file of a database that is not mirrored. The file is never written. */
import { writeFileSync } from 'node:fs';
import { inheritOwner } from '../../../../../runtime/servers/file-owner.ts';
import { QuorliteError } from '../../../../../util/error.ts';
import { stateOf } from '../../../mirror/sidecar.ts';
import type { Host } from '../host.ts';
import type { Provisioner } from '../provision.ts';
import type { Location } from './locator.ts';
import { changedOutside, command } from './messages.ts';

export interface Opening {
  readonly host: Host;
  readonly wasImported: boolean;
  readonly isReadOnly: boolean;
}

/**
 * Records the file's state at its first opening. Returns the messages for the operator. Throws `CONFIG_INVALID` if another program
 * has written to the file since.
 */
export function reportUntouched(location: Location, opening: Opening): string[] {
  const { path, name, cluster, id, sidecar, record, found } = location;
  const { host, wasImported, isReadOnly } = opening;
  const isRecorded =
    !wasImported && record?.path === path && record.id === id && record.cluster === cluster;
  try {
    // For programs that test whether their file exists.
    if (found.kind === 'missing' && !isReadOnly) {
      writeFileSync(path, '', { flag: 'a' });
      inheritOwner(path);
    }
    if (!isRecorded && !(found.kind === 'missing' && isReadOnly)) {
      sidecar.create();
      sidecar.writeRecord({ cluster, id: id!, database: name });
    }
  } catch {
    // The disk may be read-only, which the database is not.
  }
  if (found.kind === 'missing' || found.kind === 'empty') return [];
  if (isRecorded && record.state !== stateOf(path)) throw changedOutside(path, name);
  const where = wasImported ? 'It was imported into' : 'The application uses';
  const copy = command('export', `${path}.export.db`, ...host.exportArguments, '--database', name);
  return [
    `${path} is no longer updated. ${where} the database ${name}. To keep the file current, run: ${command('file', 'fetch', path)}. To write the data to another file, without the old -wal file, run: ${copy}`,
  ];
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
