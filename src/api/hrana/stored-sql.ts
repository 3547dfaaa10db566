/** The SQL texts that a client has stored under numbers; `limits.ts` says how many. */

import { hranaError } from './errors.ts';
import { MAX_BATCH_CHARS, MAX_STORED_CHARS, MAX_STORED_TEXTS } from './limits.ts';
import type { SqlSource, Step, Stmt, StoreRequest, StreamRequest } from './requests.ts';
import { tooManySteps } from './requests.ts';

/** Those of one stream over HTTP, or of one WebSocket. */
export class StoredSql {
  /** Characters of all texts, and one more for each. */
  chars = 0;
  #texts: Map<number, string> | null = null;

  /** Stores or forgets a text. */
  change(request: StoreRequest): void {
    const texts = (this.#texts ??= new Map<number, string>());
    const known = texts.get(request.id);
    if (request.type === 'close_sql') {
      if (texts.delete(request.id)) this.chars -= known!.length + 1;
      return;
    }
    if (known !== undefined) throw hranaError('SQL_ID_IN_USE', `sql_id ${request.id} is in use`);
    if (texts.size >= MAX_STORED_TEXTS || this.chars + request.sql.length > MAX_STORED_CHARS) {
      const message = `stored SQL is limited to ${MAX_STORED_TEXTS} strings and ${MAX_STORED_CHARS} characters in total`;
      throw hranaError('SQL_STORE_TOO_MANY', message, 'release unused ones with close_sql');
    }
    texts.set(request.id, request.sql);
    this.chars += request.sql.length + 1;
  }

  /** The request with the texts that are stored now: a client may close them before it has its turn. */
  resolve(request: StreamRequest<SqlSource>): StreamRequest {
    switch (request.type) {
      case 'execute':
        return { type: 'execute', stmt: this.#stmt(request.stmt) };
      case 'batch':
        return { type: 'batch', steps: this.steps(request.steps) };
      case 'get_autocommit':
        return request;
      default:
        return { type: request.type, sql: this.#text(request.sql) };
    }
  }

  /** The same for the steps of a batch. */
  steps(steps: readonly Step<SqlSource>[]): Step[] {
    let chars = 0;
    for (const { stmt } of steps)
      if (typeof stmt.sql === 'number') chars += this.#text(stmt.sql).length;
    if (chars > MAX_BATCH_CHARS) throw tooManySteps(`${MAX_BATCH_CHARS} characters of stored SQL`);
    return steps.map(({ condition, stmt }) => ({ condition, stmt: this.#stmt(stmt) }));
  }

  #stmt({ sql, args, named, wantRows }: Stmt<SqlSource>): Stmt {
    return { sql: this.#text(sql), args, named, wantRows };
  }

  #text(source: SqlSource): string {
    const sql = typeof source === 'string' ? source : this.#texts?.get(source);
    if (sql !== undefined) return sql;
    throw hranaError('SQL_NOT_FOUND', `no SQL is stored as sql_id ${source}`, 'store it again');
  }
}
