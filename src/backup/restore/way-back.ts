import type { LogIndex } from '../../wire/entry.ts';
import { storedBase } from '../format/base.ts';
import { readChain } from '../format/catalog.ts';
import { storedPieces } from '../format/log.ts';
import { damaged } from '../format/object.ts';
import type { BackupStore } from '../stores/contract.ts';

/** A chain and the index up to which it has been written. */
export interface Flushed {
  readonly name: string;
  readonly index: LogIndex;
}

/**
 * Checks that the undo point can be restored, by reading the newest base and the log up to `index`.
 * The writer cannot know about corruption in the store. Throws `CORRUPT`.
 */
export async function checkUndoPoint(store: BackupStore, { name, index }: Flushed): Promise<void> {
  const base = (await readChain(store, name))?.bases.at(-1);
  if (base === undefined) throw damaged(name, 'has no full backup');
  for await (const _ of storedBase(store, base));
  if (base.index >= index) return;
  for await (const { header } of storedPieces(store, base)) if (header.index >= index) return;
  throw damaged(`${name}/log`, `ends before index ${index}`);
}
