/**
 * Refuses a query that writes or holds no statement; how many queries are remembered with their parameters and columns.
 */
import type { EngineLimits, Reader, Statement } from '../../../wasm/engine.ts';
import { QuorliteError } from '../../wire/error.ts';
import type { Column } from '../../wire/result.ts';
import { type ParamShape, shapeOf } from '../database/params.ts';
import { columnsOf } from '../database/texts.ts';
import { answerAlone, type Pragma, pragmaAt, refuseMore } from '../pragmas.ts';

/** Texts kept. */
const KEPT_TEXTS = 1024;
/** Longer texts are not kept. */
const KEPT_UNITS = 4096;
const NO_COLUMNS: readonly Column[] = [];

/** A text that was read with. */
export class ReadText {
  readonly shape: ParamShape;
  /** Reads in a row that were not answered at once. */
  misses = 0;
  #columns: readonly Column[] = NO_COLUMNS;
  #schema = -1;

  constructor(statement: Statement, sql: string) {
    this.shape = shapeOf(statement, sql);
  }

  /** Columns, as of the schema with the number `schema`. Asked after the first step. */
  columns(statement: Statement, schema: number): readonly Column[] {
    if (this.#schema !== schema) {
      this.#schema = schema;
      this.#columns = columnsOf(statement) ?? NO_COLUMNS;
    }
    return this.#columns;
  }
}

/** Texts by their text; emptied when full. */
export class ReadTexts {
  readonly #texts = new Map<string, ReadText>();

  of(statement: Statement, sql: string): ReadText {
    const known = this.#texts.get(sql);
    if (known !== undefined) return known;
    const text = new ReadText(statement, sql);
    if (sql.length > KEPT_UNITS) return text;
    if (this.#texts.size >= KEPT_TEXTS) this.#texts.clear();
    this.#texts.set(sql, text);
    return text;
  }
}

/** Compiles a text that must be one statement that only reads; for many a PRAGMA a text that answers it. */
export function prepareRead(reader: Reader, sql: string, limits: () => EngineLimits): Statement {
  const pragma = pragmaAt(sql);
  if (pragma?.name === 'optimize') throw writes();
  const answer = pragma === null ? null : answerToRead(pragma, limits);
  if (answer !== null) refuseMore(sql);
  const statement = reader.prepare(answer ?? sql);
  if (statement === null) throw new QuorliteError('BAD_REQUEST', 'the SQL contains no statement');
  if (statement.readonly || statement.explain) return statement;
  throw writes();
}

/** Which modules a connection lists depends on what it did before: only reads may know. */
function answerToRead(pragma: Pragma, limits: () => EngineLimits): string | null {
  const { name, value } = pragma;
  return name === 'module_list' && value === null
    ? 'PRAGMA module_list'
    : answerAlone(pragma, limits());
}

function writes(): QuorliteError {
  return new QuorliteError('SQL_READ_ONLY', 'this statement writes: send it with execute', {
    sqliteCode: 'SQLITE_READONLY',
  });
}
