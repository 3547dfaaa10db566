/**
 * Determines the tables that the buffered writes of a transaction will change. It asks a node,
 * because triggers and foreign keys change more than the SQL names. With an older node, it falls
 * back to the SQL.
 */
import type { Statement } from '../wire/operation.ts';
import { Tokens } from '../wire/sql-tokenizer.ts';
import type { Params } from '../wire/value.ts';
import type { CallLimits, Driver } from './driver.ts';

/**
 * Marker that precedes the written tables of an explained statement. No table can have this name.
 */
const WRITTEN = '';

/** Explains each buffered write once, when a read follows it. */
export class WrittenTables {
  readonly #driver: Pick<Driver, 'query'>;
  readonly #known: Promise<readonly string[]>[] = [];

  constructor(driver: Pick<Driver, 'query'>) {
    this.#driver = driver;
  }

  /** Returns the first of `tables` (lower case) that one of the writes changes. */
  async among(
    tables: readonly string[],
    writes: readonly Statement[],
    limits: CallLimits,
  ): Promise<string | undefined> {
    if (tables.length === 0) return undefined;
    const written = writes.map((write, i) => (this.#known[i] ??= this.#explain(write, limits)));
    const names = new Set((await Promise.all(written)).flat());
    return tables.find((table) => names.has(table));
  }

  #explain({ sql, params }: Statement, limits: CallLimits): Promise<readonly string[]> {
    const query = {
      sql: `EXPLAIN ${sql}`,
      params: params as Params | undefined,
      consistency: 'session' as const,
      minIndex: undefined,
      tables: true,
    };
    return new Promise((resolve) => {
      this.#driver.query(query, limits, (_error, result) => {
        const [mark, ...tables] = result?.tables ?? [];
        resolve(mark === WRITTEN ? tables : namedBy(sql));
      });
    });
  }
}

/** The table that a statement names after INTO, UPDATE or DELETE FROM. */
function namedBy(sql: string): readonly string[] {
  for (const tokens = new Tokens(sql); tokens.token !== ''; tokens.next()) {
    if (!tokens.take('INTO') && !tokens.take('UPDATE') && !tokens.take('DELETE', 'FROM')) continue;
    if (tokens.take('OR')) tokens.next();
    const name = tokens.name();
    return [(tokens.take('.') ? tokens.name() : name).toLowerCase()];
  }
  return [];
}
