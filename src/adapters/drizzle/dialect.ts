/** Makes text of drizzle's queries faster than drizzle does, which copies its options and asks a dozen classes for every piece. */
import {
  Column,
  is,
  Name,
  Param,
  Placeholder,
  type QueryWithTypings,
  SQL,
  type SQLChunk,
  StringChunk,
  Table,
} from 'drizzle-orm';
import { SQLiteAsyncDialect } from 'drizzle-orm/sqlite-core';

/** Gives the same SQL and parameters. Only the usual pieces are known here; drizzle does the others. */
export class Dialect extends SQLiteAsyncDialect {
  readonly #names = new WeakMap<Column | Table, string>();

  override sqlToQuery(query: SQL, source?: 'indexes'): QueryWithTypings {
    if (source !== undefined) return super.sqlToQuery(query, source);
    const params: unknown[] = [];
    return { sql: this.#textOf(query, params), params };
  }

  #textOf(piece: SQLChunk, params: unknown[]): string {
    if (piece === undefined) return '';
    if (piece instanceof StringChunk)
      return piece.value.length === 1 ? piece.value[0]! : piece.value.join('');
    if (
      piece instanceof SQL &&
      !(piece as unknown as { shouldInlineParams: boolean }).shouldInlineParams
    ) {
      let text = '';
      for (const inner of piece.queryChunks) text += this.#textOf(inner, params);
      return text;
    }
    if (piece instanceof Name) return this.escapeName(piece.value);
    if (Array.isArray(piece))
      return `(${piece.map((inner) => this.#textOf(inner, params)).join(', ')})`;
    if (piece instanceof Column || piece instanceof Table) return this.#nameOf(piece);
    if (typeof piece !== 'object' && typeof piece !== 'function') return bound(piece, params);
    if (piece instanceof Param && !is(piece.value, Placeholder)) {
      const value = piece.value === null ? null : piece.encoder.mapToDriverValue(piece.value);
      return is(value, SQL) ? this.#textOf(value, params) : bound(value, params);
    }
    const built = super.sqlToQuery(new SQL([piece]));
    for (const value of built.params) params.push(value);
    return built.sql;
  }

  #nameOf(piece: Column | Table): string {
    const known = this.#names.get(piece);
    if (known !== undefined) return known;
    const { sql } = super.sqlToQuery(new SQL([piece]));
    this.#names.set(piece, sql);
    return sql;
  }
}

function bound(value: unknown, params: unknown[]): string {
  params.push(value);
  return '?';
}
