/** What `onApplied` accepts: a function and a list of tables. */
import { QuorliteError } from '../../wire/error.ts';
import type { NodeService, OnApplied } from '../contract.ts';

/** The tables, lower-case, null for all. Throws `BAD_REQUEST` for what is no list of names, and for what cannot be called. */
export function askedTables(
  listener: unknown,
  tables: readonly string[] | null = null,
): readonly string[] | null {
  const isList = Array.isArray(tables) && tables.every((name) => typeof name === 'string');
  if (typeof listener === 'function' && (isList || tables === null)) {
    return tables?.map((name) => name.toLowerCase()) ?? null;
  }
  throw new QuorliteError(
    'BAD_REQUEST',
    'onApplied requires a function and, optionally, an array of table names',
  );
}

/** `onApplied` of a service, for people. */
export function onAppliedOf(service: Pick<NodeService, 'onApplied'>): OnApplied {
  return (listener, tables) => service.onApplied(listener, askedTables(listener, tables));
}
