/**
 * Keeps a transaction's guard from taking the log index of another cluster for a local one (decision 0064). A guard names
 * its cluster with a reserved entry in its list of tables, because clients of every release copy that list from their reads.
 */
import { type Outcome, QuorliteError } from '../../util/error.ts';
import { ByteReader } from '../../wire/bytes.ts';
import { type Guard, HISTORY_PREFIX, Op } from '../../wire/operation.ts';
import { readGuard } from '../../wire/operation-reader.ts';
import type { TableMarks } from '../database/table-marks.ts';
import { mayBeForeign, type Numbering, UNMOVED } from './numbering.ts';

interface GuardedDatabase {
  readonly modules?: { readonly numbering: Numbering } | null | undefined;
}

export function isHistory(table: string): boolean {
  return table.startsWith(HISTORY_PREFIX);
}

/** Adds the cluster's id to the tables of a read, if the guard that is made from them may need it. */
export function withHistory(
  tables: readonly string[],
  { modules }: GuardedDatabase,
  history: string,
): readonly string[] {
  const { earlier, lost } = modules?.numbering ?? UNMOVED;
  const isExplained = tables[0] === '';
  const needsNone = isExplained || (earlier.length === 0 && lost === undefined);
  return needsNone || tables.some(isHistory) ? tables : [...tables, HISTORY_PREFIX + history];
}

/** Undefined also for a malformed operation, which fails when it runs. */
function guardOf(operation: Uint8Array): Guard | undefined {
  if (operation[0] !== Op.txn) return undefined;
  try {
    return readGuard(new ByteReader(operation, 2), operation[1]!);
  } catch (error) {
    if (error instanceof QuorliteError) return undefined;
    throw error;
  }
}

/** The state machine does not know its cluster's id, so the node that accepts a write checks it. */
export function checkHistory(operation: Uint8Array, own: () => string): void {
  for (const table of guardOf(operation)?.tables ?? [])
    if (isHistory(table)) requireHistory(table.slice(HISTORY_PREFIX.length), own(), 'not-applied');
}

/** Throws `CLUSTER_MISMATCH`, `NOT_READY`. */
export function requireHistory(history: string, own: string, outcome: Outcome): void {
  if (own === '') throw new QuorliteError('NOT_READY', 'this node has not joined a cluster yet');
  if (history === own) return;
  throw new QuorliteError(
    'CLUSTER_MISMATCH',
    `guard.index belongs to cluster ${history}, but this is cluster ${own}`,
    { outcome, hint: 'this attempt was not applied; read the data again on this cluster' },
  );
}

/** The error for a guard that names no cluster, and whose result depends on which cluster returned its index. */
export function ambiguousGuard(
  operation: Uint8Array,
  { modules, tables }: GuardedDatabase & { readonly tables: TableMarks },
): QuorliteError | undefined {
  const numbering = modules?.numbering ?? UNMOVED;
  const guard = guardOf(operation);
  if (guard === undefined || guard.tables.length === 0 || guard.tables.some(isHistory))
    return undefined;
  // The arrival of a database is a schema change, so an index before it conflicts in either case.
  if (guard.index < tables.schemaChangedAt || !mayBeForeign(guard.index, numbering))
    return undefined;
  return new QuorliteError(
    'INDEX_GONE',
    `the database was moved or restored, and guard.index ${guard.index} may belong to another cluster`,
    { hint: 'nothing was applied; set guard.history to the id of the cluster that returned it' },
  );
}
