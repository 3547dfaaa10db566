/** The `sql` template tag, whose interpolated values become bound parameters. */
import { badRequest } from '../util/error.ts';
import { bytesOf, errorAtParameter } from '../wire/parameter-input.ts';
import type { SqlInput } from '../wire/value.ts';
import type { Sql, TypedSql } from './contract.ts';

/** What a `sql` template can interpolate: a value, or another `sql` fragment. */
export type SqlPart = SqlInput | Sql;

/**
 * Only fragments created here are spliced into SQL. An object from a request body must never become
 * SQL.
 */
class SqlFragment implements Sql {
  readonly sql: string;
  readonly params: readonly SqlInput[];
  readonly #made = true;

  constructor(sql: string, params: readonly SqlInput[]) {
    this.sql = sql;
    this.params = params;
  }

  static is(value: unknown): value is SqlFragment {
    return typeof value === 'object' && value !== null && #made in value && value.#made;
  }
}

/** The type of the {@link sql} tag, with helpers for lists, identifiers and raw SQL. */
export interface SqlTag {
  (text: TemplateStringsArray, ...parts: readonly SqlPart[]): Sql;
  /**
   * Builds a statement. The optional `T` is its row type, which is not checked against the
   * database.
   */
  <T>(text: TemplateStringsArray, ...parts: readonly SqlPart[]): TypedSql<T>;
  // Calls use the first matching signature, and `ReturnType` uses the last.
  (text: TemplateStringsArray, ...parts: readonly SqlPart[]): Sql;
  /**
   * Joins values or fragments with `separator` (default `', '`), for example for `IN (…)`. Throws
   * `BAD_REQUEST` for an empty list.
   */
  join(parts: readonly SqlPart[], separator?: string): Sql;
  /** Quotes the name of a table or column. */
  identifier(name: string): Sql;
  /** Inserts a string as SQL without escaping. Never pass user input: that allows SQL injection. */
  raw(text: string): Sql;
}

function tag(text: TemplateStringsArray, ...parts: readonly SqlPart[]): Sql {
  const params: SqlInput[] = [];
  let sql = text[0]!;
  for (let i = 0; i < parts.length; i++) sql += append(parts[i]!, params) + text[i + 1]!;
  return new SqlFragment(sql, params);
}

function join(parts: readonly SqlPart[], separator: string = ', '): Sql {
  if (parts.length === 0) throw badRequest('sql.join needs at least one part');
  const params: SqlInput[] = [];
  const sql = parts.map((part) => append(part, params)).join(separator);
  return new SqlFragment(sql, params);
}

function identifier(name: string): Sql {
  if (name === '' || name.includes('\0'))
    throw badRequest('an identifier must not be empty or contain NUL');
  return new SqlFragment(`"${name.replaceAll('"', '""')}"`, []);
}

function raw(text: string): Sql {
  return new SqlFragment(text, []);
}

/** Returns the SQL of a part, and appends its parameters. */
function append(part: SqlPart, params: SqlInput[]): string {
  if (SqlFragment.is(part)) {
    params.push(...part.params);
    return part.sql;
  }
  const refused = refusal(part);
  if (refused !== null) throw errorAtParameter(badRequest(refused), params.length + 1);
  params.push(part as SqlInput);
  return '?';
}

function refusal(part: unknown): string | null {
  if (Array.isArray(part)) {
    return 'an array was interpolated; use sql.join(array) for a list';
  }
  if (part === undefined) return 'undefined was interpolated; pass null for NULL';
  if (typeof part !== 'object' || part === null || part instanceof Date) return null;
  return bytesOf(part) === null && !('$real' in part)
    ? 'an object was interpolated that is neither a SQL value nor a sql`...` fragment'
    : null;
}

/**
 * A template tag that turns interpolated values into bound parameters, which prevents SQL
 * injection. Fragments can be nested. Arrays, `undefined` and other objects throw `BAD_REQUEST`.
 *
 * @example
 * const adults = sql`age >= ${18}`;
 * await db.query(sql`SELECT * FROM users WHERE ${adults} AND city IN (${sql.join(cities)})`);
 */
export const sql: SqlTag = Object.assign(tag, { join, identifier, raw });
