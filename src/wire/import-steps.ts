/**
 * The requests that an import sends to the state machine, and the names of its staging tables
 * (decision 0030).
 */

import { foldCase } from '../sql/names.ts';
import { ByteReader, ByteWriter } from './bytes.ts';
import { BLOB, flagged, type Layout, list, oneOf, record, TEXT, UINT } from './layout.ts';

/**
 * The single-row table of an unfinished import. All of the import's objects start with this name.
 */
export const JOURNAL = 'quorlite_import';
/** Holds the rows of `sqlite_schema` as they will be published. */
export const STAGED_SCHEMA = '"quorlite_import:schema"';
/** Name prefix of staged tables and indexes. */
export const STAGED = 'quorlite_import_';
/** System tables that an import may fill, with the layout in which a SQLite file stores their rows. */
export const SYSTEM_TABLES: ReadonlyMap<string, string> = new Map([
  ['sqlite_sequence', '(name, seq)'],
  ['sqlite_stat1', '(tbl, idx, stat)'],
  ['quorlite_migrations', '(id INTEGER PRIMARY KEY, name, hash, applied_at)'],
  // From feature level 5.
  ['quorlite_sequences', '(name, next)'],
  // From feature level 6.
  ['quorlite_sharing', '(version, definition)'],
  ['quorlite_groups', '(hash PRIMARY KEY) WITHOUT ROWID'],
]);
/** Conflict clauses of an INSERT. Append only. */
export const CONFLICTS: readonly string[] = ['', 'OR IGNORE', 'OR REPLACE', 'OR ABORT'];
/** The key of an internal import option, which sets `Publish.keepsCounters`. */
export const KEEPS_COUNTERS: unique symbol = Symbol('keepsCounters');
/** The key of an internal import option: a SQLite file must replace every table and view of the database, and SQL only what it drops. */
export const REPLACES_ALL: unique symbol = Symbol('replacesAll');
/** Rows per staging statement. */
export const GROUP_ROWS = 32;

/** In the states after `loading`, the import's leftovers are swept. */
export type ImportState = 'loading' | 'published' | 'discarded';

/** One statement. Errors report its `line` in their `offset`. */
export interface StatementStep {
  readonly type: 'statement';
  readonly sql: string;
  readonly line: number;
}

/** Rows for one table. */
export interface RowsStep {
  readonly type: 'rows';
  readonly table: string;
  /** Position in `CONFLICTS`. */
  readonly conflict: number;
  /** Empty means all columns. */
  readonly columns: readonly string[];
  /** Number of values per row, and the positions of those that are not inserted. */
  readonly width: number;
  readonly unused: readonly number[];
  readonly count: number;
  /** For each row, its line number and then its values. */
  readonly bytes: Uint8Array;
}

/** An element of an import's slices. */
export type ImportStep = StatementStep | RowsStep;

/** Creates the staged schema. */
export interface Begin {
  readonly type: 'begin';
  readonly id: string;
  readonly name: string;
  readonly checksum: number;
  readonly schema: readonly StatementStep[];
  /** Shadow tables to empty, because the import supplies their rows. */
  readonly emptied: readonly string[];
  /** A dry run, which is rolled back. */
  readonly isTrial?: boolean;
  /** The schema is that of a SQLite file, so it may have double-quoted strings. Ignored before feature level 4. */
  readonly isFromFile?: boolean;
}

/** Loads one slice. Slices are numbered from 1, and a duplicate is ignored. */
export interface Load {
  readonly type: 'load';
  readonly id: string;
  readonly slice: number;
  /** Running checksum of all slices so far. */
  readonly checksum: number;
  /** Encoded steps: rows for the staged tables, and steps that run on publishing. */
  readonly staged: Uint8Array;
  readonly deferred: Uint8Array;
}

/** Makes the import visible. Objects are identified by `objectKey`. */
export interface Publish {
  readonly type: 'publish';
  readonly id: string;
  readonly slices: number;
  /** Existing objects to drop, and staged objects to leave out. */
  readonly replaced: readonly string[];
  readonly withheld: readonly string[];
  /** Tables whose counters are not changed. */
  readonly untouched: readonly string[];
  /** Deferred steps begin with foreign keys off. */
  readonly isScript?: boolean;
  /** All foreign keys must hold at the end. */
  readonly checksKeys?: boolean;
  /** The AUTOINCREMENT counter of a replaced table is not lowered. Ignored before feature level 6. */
  readonly keepsCounters?: boolean;
}

/** Discards an unpublished import, and deletes a part of the leftovers. */
export interface Sweep {
  readonly type: 'sweep';
  readonly id: string;
}

/** The one parameter of a transaction with `FLAG_IMPORT`. */
export type ImportRequest = Begin | Load | Publish | Sweep;

type Body<T> = Omit<T, 'type'>;
const NAMES = list(TEXT);
const STATEMENT = record<Body<StatementStep>>({ sql: TEXT, line: UINT });

export const STEP: Layout<ImportStep> = oneOf<ImportStep>('step of an import', {
  statement: STATEMENT,
  rows: record<Body<RowsStep>>({
    table: TEXT,
    conflict: UINT,
    columns: NAMES,
    width: UINT,
    unused: list(UINT),
    count: UINT,
    bytes: BLOB,
  }),
});

export const IMPORT_REQUEST: Layout<ImportRequest> = oneOf<ImportRequest>('request of an import', {
  begin: flagged<Body<Begin>>(
    { isTrial: 1, isFromFile: 2 },
    {
      id: TEXT,
      name: TEXT,
      checksum: UINT,
      schema: list(oneOf<StatementStep>('statement of an import', { statement: STATEMENT })),
      emptied: NAMES,
    },
  ),
  load: record<Body<Load>>({
    id: TEXT,
    slice: UINT,
    checksum: UINT,
    staged: BLOB,
    deferred: BLOB,
  }),
  publish: flagged<Body<Publish>>(
    { isScript: 1, checksKeys: 2, keepsCounters: 4 },
    { id: TEXT, slices: UINT, replaced: NAMES, withheld: NAMES, untouched: NAMES },
  ),
  sweep: record<Body<Sweep>>({ id: TEXT }),
});

export function encodeImportRequest(request: ImportRequest): Uint8Array {
  const out = new ByteWriter();
  IMPORT_REQUEST.write(out, request);
  return out.view();
}

/** Decodes concatenated steps. */
export function* stepsIn(bytes: Uint8Array): Generator<ImportStep> {
  for (const input = new ByteReader(bytes); input.remaining > 0;) yield STEP.read(input);
}

const ROWS = '*';

/** In `Publish.replaced`, marks a table that stays, but whose rows the deferred steps replace. No object has this key. */
export function rowsKey(table: string): string {
  return ROWS + foldCase(table);
}

export function isRowsKey(key: string): boolean {
  return key.startsWith(ROWS);
}

/** A key that is equal for objects whose names conflict. Triggers have their own namespace. */
export function objectKey(type: string, name: string): string {
  return (type === 'trigger' ? '!' : ' ') + foldCase(name);
}
