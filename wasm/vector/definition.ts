/** Checks the definition of a vector index, both for CREATE INDEX and for a search. */
import { foldCase, quotedName, quotedText } from '../../src/sql/names.ts';
import { COLUMN_OPTION, type VectorIndexSql } from '../../src/sql/vector-index-syntax.ts';
import type { SqlValue } from '../engine.ts';
import { SqlFailure } from '../sqlite/extension.ts';
import type { Metric } from './distance.ts';
import { columnType, DIMENSIONS_MAX, type Shape, shapeOfColumn, TYPE } from './format.ts';

/** The number of terms that may precede the vector, and of filter values in `vector_top_k`. */
export const LEADING_MAX = 4;

/** libSQL's options, which it lets users abbreviate. All but the metric tune its graph, and are ignored. */
const CHOICES: { readonly [option: string]: readonly string[] } = {
  type: ['diskann'],
  metric: ['cosine', 'l2'],
  compress_neighbors: ['float1bit', 'float8', 'float16', 'floatb16', 'float32'],
};
const NUMERIC_OPTION =
  /^(?:(?:search_l|insert_l|max_neighbors)=\+?0*[1-9]\d*|alpha=[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?)$/;
const ROWID_NAMES = ['rowid', '_rowid_', 'oid'];

export interface VectorIndex extends VectorIndexSql {
  readonly shape: Shape;
  readonly metric: Metric;
  /** The SQL of the rowid, or of the primary key of a table without one. */
  readonly key: string;
  readonly hasRowid: boolean;
}

/** Runs a statement without parameters. Integers may be numbers or bigints. */
export type Rows = (sql: string) => SqlValue[][];

/** Throws `SqlFailure` if the index is not valid. */
export function defineIndex(index: VectorIndexSql, rows: Rows): VectorIndex {
  if (!index.isWellFormed || index.isUnique || index.leading.length > LEADING_MAX) {
    throw new SqlFailure(
      `vector index: write CREATE INDEX name ON table (libsql_vector_idx(column, 'option=value', ...)), without UNIQUE or COLLATE, and with at most ${LEADING_MAX} other columns before the vector`,
    );
  }
  const table = quotedText(index.table);
  const columns = rows(`PRAGMA main.table_xinfo(${table})`);
  const names = columns.map(([, name]) => foldCase(name as string));
  const shape = shapeOfColumn(String(columns[names.indexOf(foldCase(index.column))]?.[2]));
  if (shape === null) {
    throw new SqlFailure(
      `vector index: the column ${index.column} needs a vector type with 1 to ${DIMENSIONS_MAX} dimensions, such as F32_BLOB(384), and its table must not be TEMP`,
    );
  }
  const metric = metricOf(index.options);
  if (metric === 'l2' && shape.type === TYPE.bit) {
    throw new SqlFailure('vector index: float1bit vectors have no l2 distance; use metric=cosine');
  }
  // For a table, this PRAGMA has rows only if it is WITHOUT ROWID.
  const keys = rows(`PRAGMA main.index_xinfo(${table})`).filter((row) => Number(row[5]) === 1);
  const [, , keyName, , collation] = (keys[0] ?? []) as string[];
  const key =
    keyName === undefined
      ? ROWID_NAMES.find((name) => !names.includes(name))
      : `${quotedName(keyName)} COLLATE ${quotedName(collation!)}`;
  if (key === undefined || keys.length > 1) {
    throw new SqlFailure('vector index: the table needs a rowid, or a primary key of one column');
  }
  return { ...index, shape, metric, key, hasRowid: keys.length === 0 };
}

function metricOf(options: readonly string[]): Metric {
  let metric: Metric = 'cosine';
  for (const option of options) {
    if (NUMERIC_OPTION.test(foldCase(option))) continue;
    const [, name = '', value = ''] = /^(\w+)=(\w+)$/.exec(foldCase(option)) ?? [];
    const choices = Object.hasOwn(CHOICES, name) ? CHOICES[name]! : [];
    const choice = choices.find((whole) => whole.startsWith(value));
    if (choice === undefined) {
      throw new SqlFailure(
        `vector index: invalid option ${quotedText(option)}; use 'metric=cosine' or 'metric=l2'`,
      );
    }
    if (name === 'metric') metric = choice as Metric;
  }
  return metric;
}

/** Returns the statement `sql` of `index` with the column option. */
export function withColumnOption(sql: string, index: VectorIndexSql, rows: Rows): string {
  const option = COLUMN_OPTION + columnType(defineIndex(index, rows).shape);
  const [from, to] = index.columnOption;
  return `${sql.slice(0, from)}, '${option}'${sql.slice(to)}`;
}
