/** How an export reads schema and rows of one moment, and how long one row of a virtual table may take. */
import type { SqlError, SqlValue, Statement } from '../../wasm/engine.ts';
import type { TakenReader } from '../state-machine/reads/pool.ts';

/** The content of a virtual table can be a view that never gives a row. */
const VIRTUAL_ROW_MS = 1000;

/** A read transaction that lasts as long as the export. */
export class Snapshot {
  readonly #taken: TakenReader;

  constructor(taken: TakenReader) {
    this.#taken = taken;
  }

  /** From here on all statements see the newest commit of this moment. */
  begin(): void {
    this.#taken.reader.exec('BEGIN');
    this.#taken.reader.exec('SELECT 1 FROM sqlite_schema LIMIT 1');
  }

  /** The statement, standing on each of its rows in turn. */
  *scan(sql: string, isVirtual: boolean = false): Generator<Statement, void> {
    const { reader } = this.#taken;
    const deadline = isVirtual ? VIRTUAL_ROW_MS : Infinity;
    reader.setDeadline(deadline);
    const statement = reader.prepareNext(sql, 0).statement!;
    try {
      while (statement.step()) {
        yield statement;
        reader.setDeadline(deadline);
      }
    } finally {
      finalize(statement);
    }
  }

  /** All rows of a question about the schema. */
  all<Row extends SqlValue[]>(sql: string): Row[] {
    return Array.from(this.scan(sql), (statement) => statement.row() as Row);
  }

  close(): void {
    let broken = false;
    try {
      this.#taken.reader.exec('ROLLBACK');
    } catch (error) {
      if ((error as Error).name !== 'SqlError') throw error;
      broken = true;
    }
    this.#taken.give(broken);
  }
}

function finalize(statement: Statement): void {
  try {
    statement.finalize();
  } catch (error) {
    // Another read has ended the instance, and the statement with it.
    if ((error as SqlError).kind !== 'crash') throw error;
  }
}
