/** What differs between the two builds that a local connection can run on: SQLite's official one, and that of `build/`. */

import { WORD } from '../../../../wasm/sqlite/control.ts';
import type { Pointer, SqliteExports } from '../../../../wasm/sqlite/exports.ts';
import type { Instance } from '../../../../wasm/sqlite/instance.ts';
import { SQLITE_PLACES } from '../../../../wasm/sqlite/places.ts';
import { PREVIOUS_PLACES } from '../../../../wasm/sqlite/previous-places.ts';
import { localOffset } from '../../../util/time-zone.ts';
import { pointerTo } from './host-functions.ts';

/** The 64-bit counters of a connection. */
export const COUNTERS = [
  'lastInsertRowid',
  'changes',
  'totalChanges',
  'deferred',
  'deferredImmediate',
] as const;
export type Counter = (typeof COUNTERS)[number];

/** The compile options in which the original drivers give different results. */
export interface Dialect {
  /** `SQLITE_LIKE_DOESNT_MATCH_BLOBS`, which also applies to GLOB. */
  readonly likeSkipsBlobs?: boolean;
  /** The absence of `SQLITE_ENABLE_FTS3_PARENTHESIS`. */
  readonly hasStandardFtsSyntax?: boolean;
}

export interface Build {
  /** Whether it is the replicas' build, so that they can repeat its statements. */
  readonly isOfficial: boolean;
  counterAddress(db: Pointer, counter: Counter): Pointer;
  /** The official build has only the replicas' dialect. */
  setDialect(db: Pointer, dialect: Dialect): void;
  /** Returns a result code. */
  readonly loadSqliteVec: ((db: Pointer) => number) | null;
}

/** The exports that `build/drivers.c` adds to SQLite. */
interface DriverExports extends SqliteExports {
  useHost(timeZone: number, attachCheck: number): void;
  counterAddress(db: Pointer, counter: number): Pointer;
  setDialect(db: Pointer, likeSkipsBlobs: number, hasStandardFtsSyntax: number): void;
  loadSqliteVec(db: Pointer): number;
}

/** The stack of the drivers' build ends at address 0. Allocations fail below this address. */
const STACK_FLOOR = 128 * 1024;

function officialBuild(instance: Instance): Build {
  const isPrevious =
    instance.text(instance.x.sqlite3_libversion()) === PREVIOUS_PLACES.probed.version;
  const { counters } = (isPrevious ? PREVIOUS_PLACES : SQLITE_PLACES).probed;
  return {
    isOfficial: true,
    counterAddress: (db, counter) => db + counters[counter],
    setDialect() {},
    loadSqliteVec: null,
  };
}

/** Finishes the start of an instance whose VFS is registered. The official build has no shared memory databases to check. */
export function startBuild(instance: Instance, mayAttach: (name: string) => boolean): Build {
  if (!('useHost' in instance.x)) return officialBuild(instance);
  const x = (): DriverExports => instance.x as DriverExports;
  instance.setWord(WORD.stackFloor, STACK_FLOOR);
  x().useHost(
    pointerTo(instance, 1, 'int', localOffset),
    pointerTo(instance, 1, 'int', (name) => Number(mayAttach(instance.text(name)!))),
  );
  return {
    isOfficial: false,
    counterAddress: (db, counter) => x().counterAddress(db, COUNTERS.indexOf(counter)),
    setDialect: (db, { likeSkipsBlobs = false, hasStandardFtsSyntax = false }) =>
      x().setDialect(db, Number(likeSkipsBlobs), Number(hasStandardFtsSyntax)),
    loadSqliteVec: (db) => x().loadSqliteVec(db),
  };
}
