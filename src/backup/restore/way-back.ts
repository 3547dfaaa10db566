/** Whether what a restore is about to replace can be had back: the store is read, for its writer does not know what has rotted there. */
import type { LogIndex } from '../../wire/entry.ts';
import { storedBase } from '../format/base.ts';
import { readChain } from '../format/catalog.ts';
import { storedPieces } from '../format/log.ts';
import { damaged } from '../format/object.ts';
import type { BackupStore } from '../stores/contract.ts';

/** A chain, and how far its writer has come. */
export interface Flushed {
  readonly name: string;
  readonly index: LogIndex;
}

/** Reads the newest copy and the log up to `index`. Throws `CORRUPT`. */
export async function checkWayBack(store: BackupStore, { name, index }: Flushed): Promise<void> {
  const base = (await readChain(store, name))?.bases.at(-1);
  if (base === undefined) throw damaged(name, 'has no full backup');
  for await (const _ of storedBase(store, base));
  if (base.index >= index) return;
  for await (const { header } of storedPieces(store, base)) if (header.index >= index) return;
  throw damaged(`${name}/log`, `ends before index ${index}`);
}
