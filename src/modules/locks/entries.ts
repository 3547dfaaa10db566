/** What `db.locks()` gives for each lock. */
import type { ReadOptions } from '../../client/contract.ts';
import type { ModuleCalls } from '../../client/module-calls.ts';
import type { ListOptions } from '../../wire/module-operation.ts';
import type { LockEntry } from './client.ts';
import { LIST } from './operations.ts';

/** Locks that are held, by their keys. */
export async function listLocks(
  { list }: ModuleCalls,
  options: (ListOptions & ReadOptions) | undefined,
): Promise<LockEntry[]> {
  const rows = await list(LIST, [], { ...options, integers: 'auto' });
  return rows.map(([key, token, owner, heldMs, leftMs, waiting, waiters, since]) => {
    const entry = { key, token, owner, since, heldMs, leftMs, waiting };
    return { ...entry, waiters: JSON.parse(waiters as string) } as LockEntry;
  });
}
