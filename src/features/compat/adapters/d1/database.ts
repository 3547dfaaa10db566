/** The D1-compatible database and its sessions. */

import { skipBlank } from '../../../../sql/tokenizer.ts';
import { isClientError } from '../../../../util/error.ts';
import { type ArrayResult, requireMethod } from '../connection.ts';
import { d1Error, throwAsD1 } from './errors.ts';
import { type Executor, statementsOf } from './executor.ts';
import { D1PreparedStatement, type D1Result, toD1Result } from './statement.ts';

/** A log index in fixed-width hexadecimal, so that bookmarks sort as strings. */
const BOOKMARK = /^q-([01][0-9a-f]{13})$/;

/** The methods that a D1 database and its sessions share. */
class D1Queries {
  protected readonly executor: Executor;

  /** @internal */
  constructor(executor: Executor) {
    this.executor = executor;
  }

  /** Creates a prepared statement. Nothing is sent until the statement runs. */
  prepare(query: string): D1PreparedStatement {
    if (typeof query !== 'string') throw d1Error('D1_TYPE_ERROR', 'prepare expects a SQL string');
    return new D1PreparedStatement(this.executor, query, []);
  }

  /** Runs prepared statements atomically, and returns their results in order. */
  async batch<T = unknown>(
    statements: readonly Pick<D1PreparedStatement, 'run'>[],
  ): Promise<D1Result<T>[]> {
    const list = statements as readonly D1PreparedStatement[];
    if (!Array.isArray(list) || !list.every((one) => typeof one?.statement === 'string')) {
      throw d1Error('D1_TYPE_ERROR', 'batch expects an array of prepared statements');
    }
    return (await this.executor.send(list, true)).map(toD1Result<T>);
  }
}

/** A D1 session. Each query sees at least the state that the previous one saw, on any node. */
export class D1DatabaseSession extends D1Queries {
  /** Returns a bookmark from which `withSession` can continue, or null before the first query. */
  getBookmark(): string | null {
    const { seen } = this.executor;
    return seen ? `q-${seen.toString(16).padStart(14, '0')}` : null;
  }
}

/** A replacement for a Cloudflare D1 binding, created by {@link d1}. */
export class D1Database extends D1Queries {
  /** Runs a SQL script atomically. Statements may span lines. */
  async exec(query: string): Promise<{ count: number; duration: number }> {
    const start = performance.now();
    const results = await runScript(this.executor, query).catch((error) =>
      throwAsD1(error, 'D1_EXEC_ERROR'),
    );
    this.executor.noteInserts(results);
    return { count: results.length, duration: performance.now() - start };
  }

  /**
   * Starts a session from `first-unconstrained` (default), `first-primary` or a bookmark. A
   * bookmark issued by Cloudflare D1 is treated as `first-primary`.
   */
  withSession(constraintOrBookmark?: string | null): D1DatabaseSession {
    const start = constraintOrBookmark?.trim() || 'first-unconstrained';
    const index = start === 'first-unconstrained' ? '0' : BOOKMARK.exec(start)?.[1];
    return new D1DatabaseSession(
      this.executor.session(index === undefined ? null : Number.parseInt(index, 16)),
    );
  }

  /** Returns the whole database as a SQLite file in memory. */
  async dump(): Promise<ArrayBuffer> {
    const parts: Uint8Array<ArrayBuffer>[] = [];
    try {
      await this.executor.withConnection(async ({ client }) => {
        for await (const part of requireMethod(client, 'export').export())
          parts.push(new Uint8Array(part));
      });
    } catch (error) {
      throwAsD1(error, 'D1_DUMP_ERROR');
    }
    return new Blob(parts).arrayBuffer();
  }
}

/**
 * D1 also ends a statement at the end of a line. That interpretation is tried if the script has a syntax error, or is
 * refused, which can precede a syntax error.
 */
async function runScript(executor: Executor, sql: string): Promise<readonly ArrayResult[]> {
  const results = executor.script(sql);
  if (typeof sql !== 'string' || !sql.includes('\n')) return results;
  // It can fail before the call below starts.
  results.catch(() => {});
  return executor.asOneWrite((own) => results.catch((error) => runLines(own, sql, error)));
}

async function runLines(executor: Executor, sql: string, error: unknown): Promise<ArrayResult[]> {
  if (!isSyntaxError(error) && !isRefusal(error)) throw error;
  const lines = sql.split('\n').filter((line) => skipBlank(line, 0, true) < line.length);
  const { results } = await executor
    .atomically(lines.flatMap((statement) => statementsOf({ statement, params: [] })))
    .catch((second) => Promise.reject(isSyntaxError(second) ? error : second));
  return results;
}

function isRefusal(error: unknown): boolean {
  return (
    isClientError(error) &&
    error.outcome !== 'unknown' &&
    (error.code === 'SQL_NOT_ALLOWED' || error.code === 'NOT_SUPPORTED')
  );
}

function isSyntaxError(error: unknown): boolean {
  return (
    isClientError(error) &&
    error.code === 'SQL_ERROR' &&
    /syntax error|incomplete input|unrecognized token/.test(error.message)
  );
}
