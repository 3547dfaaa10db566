/**
 * Lower bounds for the numbers of a database (decision 0071). The log of a recovered or restored cluster starts at a very
 * high index, so the index itself tells every replica what a lost history may have issued.
 */
import type { LogIndex } from '../../wire/entry.ts';
import { cache, type DurableCaches } from '../modules/cache/state.ts';
import type { Store } from '../modules/cache/store/store.ts';
import type { Modules } from '../modules/dispatch.ts';
import type { RecordsOf } from '../modules/fences.ts';
import { LAST_TOKEN, locks } from '../modules/locks.ts';
import type { ModuleRecords } from '../modules/records.ts';
import type { StateModule } from '../state-module.ts';

/** Only the log of a successor has such indexes. These two constants decide results, so they must not change. */
const LEAST_SUCCESSOR_INDEX = 1e14;
const VERSIONS_PER_INDEX = 10;

interface Database {
  readonly modules?: Pick<Modules, 'recordsIfAny'> | null | undefined;
  section(name: string): StateModule | undefined;
}

export function isSuccessorIndex(index: LogIndex): boolean {
  return index >= LEAST_SUCCESSOR_INDEX;
}

/** The floor for fencing tokens and versions that begin at `index`. */
export function versionFloorAt(index: LogIndex): number {
  return isSuccessorIndex(index) ? index * VERSIONS_PER_INDEX : 0;
}

/** The records of a database, for changes outside its own entries. */
export function unstaged(database: Database): RecordsOf {
  return <V>({ section }: { readonly section: string }) => {
    const records = database.section(section) as ModuleRecords<V>;
    return {
      get: (key: string) => records.get(key),
      set: (key: string, value: V | null) => records.put(key, value),
    };
  };
}

export function cachesOf(database: Database): Store {
  return (database.section(cache.section) as DurableCaches).store;
}

export function lastToken({ modules }: Database): number {
  return (modules?.recordsIfAny(locks)?.committed(LAST_TOKEN, 0) as number | undefined) ?? 0;
}

export function raiseLastToken(database: Database, token: number): void {
  if (token > lastToken(database)) unstaged(database)(locks).set(LAST_TOKEN, token);
}

/** Makes the fencing tokens and the versions of durable caches continue above `floor`. */
export function raiseNumbers(database: Database, floor: number): void {
  if (floor === 0) return;
  raiseLastToken(database, floor);
  const caches = cachesOf(database);
  caches.version = Math.max(caches.version, floor);
}
