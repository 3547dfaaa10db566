/** What an import says to the state machine, and what its tables are called until they are published (decision 0030). */

import { ByteReader, ByteWriter } from './bytes.ts';
import { flagged, type Layout, list, oneOf, record, TEXT, UINT } from './layout.ts';
import { folded } from './sql-names.ts';

/** The table with the one row of an unfinished import; all that belongs to it begins so. */
export const JOURNAL = 'quorlite_import';
/** Its rows of `sqlite_schema`, as they will be published. */
export const STAGED_SCHEMA = '"quorlite_import:schema"';
/** Stands before the names of its tables and indexes. */
export const STAGED = 'quorlite_import_';
/** Tables of SQLite and of Quorlite that an import may have rows for, with their columns. */
export const SYSTEM_TABLES: ReadonlyMap<string, string> = new Map([
  ['sqlite_sequence', 'name, seq'],
  ['sqlite_stat1', 'tbl, idx, stat'],
  ['quorlite_migrations', 'id INTEGER PRIMARY KEY, name, hash, applied_at'],
]);
/** What an INSERT may say of conflicts. Append only. */
export const CONFLICTS: readonly string[] = ['', 'OR IGNORE', 'OR REPLACE', 'OR ABORT'];
/** So many rows are staged by one statement. */
export const GROUP_ROWS = 32;

/** After `loading` what is left of an import is swept away. */
export type ImportState = 'loading' | 'published' | 'discarded';

/** One statement. An error has its `line` as `offset`. */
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
  /** None: all of the table. */
  readonly columns: readonly string[];
  /** Values in each row, and the positions of those that are not inserted. */
  readonly width: number;
  readonly unused: readonly number[];
  readonly count: number;
  /** Of each row its line, then its values. */
  readonly bytes: Uint8Array;
}

/** What the slices of an import consist of. */
export type Step = StatementStep | RowsStep;

/** Creates the staged schema. */
export interface Begin {
  readonly type: 'begin';
  readonly id: string;
  readonly name: string;
  readonly checksum: number;
  readonly schema: readonly StatementStep[];
  /** Tables of virtual ones whose rows will come. */
  readonly emptied: readonly string[];
  /** All is undone afterwards. */
  readonly isTrial?: boolean;
}

/** The slice with a number, from 1. One that has come before does nothing. */
export interface Load {
  readonly type: 'load';
  readonly id: string;
  readonly slice: number;
  /** Of all up to here. */
  readonly checksum: number;
  /** Encoded steps: rows for staged tables, and what runs when they are published. */
  readonly staged: Uint8Array;
  readonly deferred: Uint8Array;
}

/** Makes all of it visible. Objects are named by `objectKey`. */
export interface Publish {
  readonly type: 'publish';
  readonly id: string;
  readonly slices: number;
  /** Objects of the database that go, and staged ones that do not come. */
  readonly replaced: readonly string[];
  readonly withheld: readonly string[];
  /** Names of tables whose counters stay as they are. */
  readonly untouched: readonly string[];
  /** Deferred steps begin with foreign keys off. */
  readonly isScript?: boolean;
  /** All foreign keys must hold at the end. */
  readonly checksKeys?: boolean;
}

/** Gives up what is not published, and deletes a part of what is left. */
export interface Sweep {
  readonly type: 'sweep';
  readonly id: string;
}

/** The one parameter of a transaction with `FLAG_IMPORT`. */
export type ImportRequest = Begin | Load | Publish | Sweep;

type Body<T> = Omit<T, 'type'>;
const BYTES: Layout<Uint8Array> = {
  write: (out, bytes) => out.blob(bytes),
  read: (input) => input.blob(),
};
const NAMES = list(TEXT);
const STATEMENT = record<Body<StatementStep>>({ sql: TEXT, line: UINT });

/** The bytes of a step. */
export const STEP: Layout<Step> = oneOf<Step>('step of an import', {
  statement: STATEMENT,
  rows: record<Body<RowsStep>>({
    table: TEXT,
    conflict: UINT,
    columns: NAMES,
    width: UINT,
    unused: list(UINT),
    count: UINT,
    bytes: BYTES,
  }),
});

/** The bytes of a request. */
export const IMPORT_REQUEST: Layout<ImportRequest> = oneOf<ImportRequest>('request of an import', {
  begin: flagged<Body<Begin>>(
    { isTrial: 1 },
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
    staged: BYTES,
    deferred: BYTES,
  }),
  publish: flagged<Body<Publish>>(
    { isScript: 1, checksKeys: 2 },
    { id: TEXT, slices: UINT, replaced: NAMES, withheld: NAMES, untouched: NAMES },
  ),
  sweep: record<Body<Sweep>>({ id: TEXT }),
});

/** A request on its own. */
export function encodeImportRequest(request: ImportRequest): Uint8Array {
  const out = new ByteWriter();
  IMPORT_REQUEST.write(out, request);
  return out.view();
}

/** Steps that stand one behind the other. */
export function* stepsIn(bytes: Uint8Array): Generator<Step> {
  for (const input = new ByteReader(bytes); input.remaining > 0; ) yield STEP.read(input);
}

/** Equal for objects that cannot stand in one schema: triggers have names of their own. */
export function objectKey(type: string, name: string): string {
  return (type === 'trigger' ? '!' : ' ') + folded(name);
}
