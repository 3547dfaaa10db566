/** The read transaction from which an export reads schema and rows. */
import type { SqlError, SqlValue, Statement } from '../../../../wasm/engine.ts';
import type { TakenReader } from '../../../state-machine/reads/pool.ts';

/** Time limit per row: a virtual table's content can be a view that never yields a row. */
const VIRTUAL_ROW_MS = 1000;

export type RowSource = Pick<Snapshot, 'scan'>;

export class Snapshot {
  readonly #taken: TakenReader;

  constructor(taken: TakenReader) {
    this.#taken = taken;
  }

  /** Pins the newest commit for all later statements. */
  begin(): void {
    this.#taken.reader.exec('BEGIN');
    this.#taken.reader.exec('SELECT 1 FROM sqlite_schema LIMIT 1');
  }

  /** Yields the statement positioned on each row. */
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

  /** For small results, such as schema queries. */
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
    // Another read crashed the engine instance, which also freed the statement.
    if ((error as SqlError).kind !== 'crash') throw error;
  }
}
