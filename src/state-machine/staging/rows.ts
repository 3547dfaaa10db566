/** How the rows of an import are inserted, and how the one that fails is named. */
import type { Statement } from '../../../wasm/engine.ts';
import { COLUMNS_MAX } from '../../../wasm/limits.ts';
import { ByteReader, malformed } from '../../wire/bytes.ts';
import { amendError, badRequest } from '../../wire/error.ts';
import { CONFLICTS, type RowsStep } from '../../wire/import-steps.ts';
import { quotedName } from '../../wire/sql-names.ts';
import { isCrash, isLimit, publicError } from '../database/errors.ts';
import { bindEncoded, shapeOf } from '../database/params.ts';
import type { Pace, Sliced } from '../pace.ts';

/** Rows between two looks at the clock. */
const ROWS_PER_LOOK = 16;

/** Where rows go. */
export interface Inserter {
  /** Stands before the name of the table. */
  readonly prefix: string;
  prepare(sql: string): Statement;
  /** Runs the statement for one row, and tells how many it has inserted. */
  run(statement: Statement): number;
}

/** Inserts the rows of a step, and counts those that were. */
export function* insertRows(pace: Pace, into: Inserter, step: RowsStep): Sliced<number> {
  const input = new ByteReader(step.bytes);
  let line = new ByteReader(step.bytes).uint();
  let inserted = 0;
  try {
    const targets = targetsOf(step);
    const sql = insertText(into.prefix, step, targets.flat().length);
    const statement = into.prepare(sql);
    const shape = {
      ...shapeOf(statement, sql),
      arity: step.width,
      direct: step.unused.length === 0,
      targets,
    };
    for (let row = 0; input.remaining > 0; row++) {
      line = input.uint();
      bindEncoded(statement, shape, input, null);
      inserted += into.run(statement);
      if (row % ROWS_PER_LOOK === 0 && pace.due()) yield;
    }
    statement.clearBindings();
    return inserted;
  } catch (error) {
    throw atLine(error, line, `table ${step.table}: `);
  }
}

/** What a step threw, with its place. */
export function atLine(error: unknown, line: number, before: string = ''): unknown {
  if (isCrash(error) || isLimit(error)) return error;
  const failure = publicError(error);
  return amendError(failure, { message: before + failure.message, offset: line });
}

/** The parameter that each value goes to, if any. */
function targetsOf({ width, unused }: RowsStep): number[][] {
  if (width > COLUMNS_MAX + 1)
    throw badRequest(`a row has ${width} values, a table ${COLUMNS_MAX} columns at most`);
  let parameter = 0;
  return Array.from({ length: width }, (_, at) => (unused.includes(at) ? [] : [++parameter]));
}

function insertText(prefix: string, { table, conflict, columns }: RowsStep, count: number): string {
  if (conflict >= CONFLICTS.length) throw malformed('conflict clause');
  const names = columns.length === 0 ? '' : `(${columns.map(quotedName)})`;
  return `INSERT ${CONFLICTS[conflict]} INTO ${quotedName(prefix + table)}${names} VALUES (${new Array(count).fill('?')})`;
}
