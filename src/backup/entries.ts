import type { BackupEntry, BackupMoment } from '../node/backup-contract.ts';
import type { Chain } from './format/catalog.ts';

/** Converts a chain to its entry in the public backup list. */
export function describeChain({ name, cluster, bases, end, writtenAt }: Chain): BackupEntry {
  const { index, takenAt, keys } = bases[0]!;
  const copies = bases.map((base) => ({
    ...moment(base.index, base.takenAt),
    bytes: base.storedBytes,
  }));
  return {
    name,
    cluster,
    from: moment(index, takenAt),
    to: moment(end.index, writtenAt),
    copies,
    keys,
  };
}

function moment(index: number, wallMs: number): BackupMoment {
  return { index, time: new Date(wallMs).toISOString() };
}
