/** Finds the indexes whose entries depend on the engine, and decides which of them the nodes may rebuild. */
import { SqlError } from '../../../wasm/engine.ts';
import type { Trusted } from '../../../wasm/sqlite/trusted.ts';
import { foldCase, quotedName } from '../../sql/names.ts';
import { type StoredColumn, storedColumnsOf } from '../../sql/stored-columns.ts';
import { tokensOf, unquoted } from '../../sql/tokenizer.ts';
import { VECTOR_INDEX } from '../../state-machine/steps/engine-change/state.ts';
import { anyRowQuery, type Rewrite } from './rewrite-steps.ts';
import { markedIndexes, type Table, tablesOf } from './schema.ts';

/** The `cid` of an expression in `PRAGMA index_xinfo`. */
const EXPRESSION = -2;
/** Applications, and SQLite's ICU extension, commonly replace these. A driver marks such an index only when it first writes. */
const OFTEN_REPLACED = /^(?:like|glob|regexp|match|lower|upper)\(/i;

export interface DependentTable {
  readonly name: string;
  readonly indexes: readonly string[];
  /** The indexes that are checked but not rebuilt, because an application may have replaced one of their functions. */
  readonly skippedIndexes: readonly string[];
  readonly storedColumns: readonly StoredColumn[];
  /**
   * Another program's SQLite can store -0 in a numeric column. An update of any other column then stores 0, and leaves an
   * index that distinguishes them unchanged.
   */
  readonly negativeZeros: readonly Rewrite[];
  /** Likewise, any update computes the stored columns again, and leaves an index on them unchanged. */
  readonly indexedStoredColumns: readonly Rewrite[];
}

/** With `isOfApplication`, an application's own SQLite may have filled the indexes. */
export function dependentTables(sql: Trusted, isOfApplication: boolean): DependentTable[] {
  const marked = markedIndexes(sql);
  const definitions = new Map(
    sql.run<[string, string]>(
      "SELECT name, ifnull(sql, '') FROM sqlite_schema WHERE type = 'index'",
    ),
  );

  /** The SQL that may compute the entries of an index. */
  function sourcesOf(table: Table, index: string): string {
    const hasGenerated = table.columns.some(({ isGenerated }) => isGenerated);
    return `${definitions.get(index)} ${hasGenerated ? table.sql : ''}`;
  }

  function isDependent(table: Table, index: string, isPartial: boolean): boolean {
    const definition = definitions.get(index) ?? '';
    if (marked.has(index) || VECTOR_INDEX.test(definition)) return false;
    const keys = sql.run(`PRAGMA main.index_xinfo(${quotedName(index)})`).filter((row) => row[5]);
    const columns = keys.map(([, cid]) => table.columns[Number(cid)]);
    const hasExpression = isPartial || keys.some(([, cid]) => cid === EXPRESSION);
    const isComputed = columns.some((column) => column?.isGenerated || column?.parsedDefault);
    return hasExpression || isComputed;
  }

  function usesGeneratedColumn({ columns }: Table, index: string): boolean {
    const definition = foldCase(definitions.get(index) ?? '');
    const keys = sql.run(`PRAGMA main.index_info(${quotedName(index)})`).map(([, , name]) => name);
    const words = [...tokensOf(definition)].map(({ from, to }) =>
      unquoted(definition.slice(from, to)),
    );
    return columns.some(
      ({ name, isGenerated }) =>
        isGenerated && (keys.includes(name) || words.includes(foldCase(name))),
    );
  }

  function computedBy(statement: string): 'nodes' | 'either' | 'application' {
    const calls = callsOf(sql, statement);
    if (calls === null) return 'application';
    return isOfApplication && calls.some((call) => OFTEN_REPLACED.test(call)) ? 'either' : 'nodes';
  }

  return tablesOf(sql, '%').flatMap((table) => {
    const [indexes, skippedIndexes]: [string[], string[]] = [[], []];
    for (const row of sql.run(`PRAGMA main.index_list(${quotedName(table.name)})`)) {
      const index = String(row[1]);
      if (!isDependent(table, index, row[4] === 1)) continue;
      const computer = computedBy(`REINDEX main.${quotedName(index)}`);
      if (computer === 'nodes') indexes.push(index);
      else if (computer === 'either') skippedIndexes.push(index);
    }
    const allStored = storedColumnsOf(table.name, table.sql);
    const storedColumns = allStored.filter(({ query }) => computedBy(query) === 'nodes');
    if (indexes.length + skippedIndexes.length + storedColumns.length === 0) return [];
    const sources = indexes.map((index) => sourcesOf(table, index)).join();
    // An update would compute the application's stored columns again, with the nodes' functions.
    const mayUpdate = storedColumns.length === allStored.length;
    const negativeZeros = negativeZerosOf(table, sources).filter(
      (one) => mayUpdate && callsOf(sql, anyRowQuery(one)) !== null,
    );
    // The nodes cannot update a table with an index of the application.
    const mayRecompute = mayUpdate && ![...marked.values()].includes(table.name);
    const isIndexed = [...indexes, ...skippedIndexes].some((index) =>
      usesGeneratedColumn(table, index),
    );
    const indexedStoredColumns = (mayRecompute && isIndexed ? storedColumns : []).map(
      ({ condition }) => recomputationOf(table, condition),
    );
    const { name } = table;
    return { name, indexes, skippedIndexes, storedColumns, negativeZeros, indexedStoredColumns };
  });
}

function recomputationOf({ name: table, columns, rowid }: Table, condition: string): Rewrite {
  const { name: column } = columns.find(({ isGenerated }) => !isGenerated)!;
  return { table, column, rowid, condition: `(${condition})` };
}

/** One rewrite for each numeric column that `sources` may name. */
function negativeZerosOf(
  { name: table, columns, rowid, isStrict }: Table,
  sources: string,
): Rewrite[] {
  const folded = foldCase(sources);
  return columns.flatMap(({ name: column, type, isGenerated }) => {
    const keepsValues = isStrict && /^any$/i.test(type);
    const isNumeric = /int/i.test(type) || !(keepsValues || /^$|char|clob|text|blob/i.test(type));
    const isNamed = /\W/.test(column) || folded.includes(foldCase(column));
    if (isGenerated || !isNumeric || !isNamed || sources === '') return [];
    const name = quotedName(column);
    // Without the plus, SQLite would pass the constant 0 to atan2.
    return { table, column, rowid, condition: `(+${name} = 0 AND atan2(${name}, -1) < 0)` };
  });
}

/**
 * The functions that a statement calls, as in `lower(1)`, also through operators and virtual generated columns. Null if it
 * needs a function or collation that only an application has.
 */
function callsOf(sql: Trusted, statement: string): string[] | null {
  try {
    // EXPLAIN accepts unknown functions.
    sql.prepare(statement).finalize();
    return sql
      .run(`EXPLAIN ${statement}`)
      .filter(([, opcode]) => opcode === 'Function' || opcode === 'PureFunc')
      .map(([, , , , , call]) => String(call));
  } catch (error) {
    if (error instanceof SqlError && error.kind === 'sql') return null;
    throw error;
  }
}
