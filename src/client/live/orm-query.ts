/**
 * Live queries of Drizzle and Kysely. Their builders are recognised by shape, so the client imports neither library, and
 * the adapters map the rows as they do for an ordinary query.
 */
import { bytesToHex } from '@noble/hashes/utils.js';
import { badRequest, QuorliteError } from '../../util/error.ts';
import { bytesOf } from '../../wire/parameter-input.ts';
import type { Column } from '../../wire/result.ts';
import type { SqlInput, SqlValue } from '../../wire/value.ts';
import type { LiveRows } from './contract.ts';
import { liveRows } from './follow.ts';

/** The rows of a result that have not been mapped yet. */
export interface RawRows {
  readonly columns: readonly Column[];
  readonly rows: SqlValue[][];
}

/**
 * Kysely keeps a query's plugins private, so rows reach them only through its driver. A query node with this property makes
 * the driver call it for the rows, instead of running the query. It is registered, because bundles may duplicate this module.
 */
export const TAKE_LIVE_ROWS: symbol = Symbol.for('quorlite.takeLiveRows');

/** The SQL of an ORM's query, and its conversion of rows. */
export interface CompiledQuery {
  readonly sql: string;
  readonly params: readonly SqlInput[];
  /** The names that the rows get, if the SQL does not contain them. */
  readonly shape?: unknown;
  map(result: RawRows): unknown[] | Promise<unknown[]>;
}

interface DrizzleBuilder {
  readonly _?: { readonly selectedFields?: object };
  prepare(): {
    getQuery(): { sql: string; params: SqlInput[] };
    mapLiveRows?(result: RawRows): unknown;
  };
}

interface KyselyBuilder {
  compile(): { sql: string; parameters: SqlInput[] };
  withPlugin(plugin: object): { execute(): Promise<unknown[]> };
}

export function isOrmQuery(query: unknown): query is object {
  const { prepare, compile } = Object(query) as Partial<DrizzleBuilder & KyselyBuilder>;
  return typeof (prepare ?? compile) === 'function';
}

/** Throws `BAD_REQUEST` if the ORM cannot build the query, or does not use Quorlite's adapter. */
export function compileOrmQuery(query: object): CompiledQuery {
  try {
    return 'prepare' in query
      ? compileDrizzle(query as DrizzleBuilder)
      : compileKysely(query as KyselyBuilder);
  } catch (error) {
    throw ormError('build the live query', error);
  }
}

function compileDrizzle(query: DrizzleBuilder): CompiledQuery {
  const prepared = query.prepare();
  if (prepared.mapLiveRows === undefined)
    throw badRequest("a live query needs a database from drizzle() of 'quorlite/drizzle'");
  const { sql, params } = prepared.getQuery();
  // `findFirst` returns a row instead of a list.
  const map = (result: RawRows): unknown[] => [prepared.mapLiveRows!(result) ?? []].flat();
  return { sql, params, shape: namesIn(query._?.selectedFields), map };
}

function namesIn(fields: unknown): unknown {
  if (!fields || Object.getPrototypeOf(fields) !== Object.prototype) return null;
  return Object.entries(fields).map(([name, field]) => [name, namesIn(field)]);
}

function compileKysely(query: KyselyBuilder): CompiledQuery {
  const { sql, parameters } = query.compile();
  async function map(result: RawRows): Promise<unknown[]> {
    let isTaken = false;
    function take(): RawRows {
      isTaken = true;
      return result;
    }
    const rows = await query
      .withPlugin({
        transformQuery: ({ node }: { node: object }) => ({ ...node, [TAKE_LIVE_ROWS]: take }),
        transformResult: (args: { result: unknown }) => args.result,
      })
      .execute();
    if (isTaken) return rows;
    throw badRequest("a live query needs a database with QuorliteDialect of 'quorlite/kysely'");
  }
  return { sql, params: parameters, map };
}

function ormError(action: string, cause: unknown): QuorliteError {
  if (cause instanceof QuorliteError) return cause;
  const message = cause instanceof Error ? cause.message : String(cause);
  return new QuorliteError('BAD_REQUEST', `the ORM cannot ${action}: ${message}`, { cause });
}

/** Maps only the new rows of each result, so that the others keep their identity. `results` must have no key. */
export async function* mapResults<T>(
  results: AsyncIterable<LiveRows<SqlValue[]>>,
  query: CompiledQuery,
  key: readonly string[],
): AsyncGenerator<LiveRows<T>, undefined> {
  const mapped = new WeakMap<SqlValue[], T>();
  const keys = new Keys<T>(key);
  const rowOf = (raw: SqlValue[]): T => mapped.get(raw)!;
  for await (const result of results) {
    const { index, columns, added } = result;
    const fresh = (await mapRows(query, { columns, rows: [...added] })) as T[];
    for (const [at, raw] of added.entries()) mapped.set(raw, fresh[at]!);
    const difference = keys.classify(fresh, result.removed.map(rowOf));
    yield liveRows(result.map(rowOf), { index, columns, ...difference });
  }
}

async function mapRows(query: CompiledQuery, result: RawRows): Promise<unknown[]> {
  let rows: unknown[];
  try {
    rows = await query.map(result);
  } catch (error) {
    throw ormError('map a row of the live query', error);
  }
  if (rows.length === result.rows.length) return rows;
  throw badRequest('a plugin added or removed rows, which a live query does not support');
}

/** The keys of the mapped rows. They name properties, because the SQL of a join may repeat a column name. */
class Keys<T> {
  readonly #paths: readonly string[];
  readonly #inUse = new Set<string>();

  constructor(paths: readonly string[]) {
    this.#paths = paths;
  }

  /** A removed row and a new row with the same key count as one changed row. */
  classify(fresh: T[], removed: T[]): Pick<LiveRows<T>, 'added' | 'changed' | 'removed'> {
    if (this.#paths.length === 0) return { added: fresh, changed: [], removed };
    const keyOf = (row: T): string => identityOf(this.#paths.map((path) => valueAt(row, path)));
    const gone = new Map(removed.map((row) => [keyOf(row), row]));
    for (const key of gone.keys()) this.#inUse.delete(key);
    const added: T[] = [];
    const changed: T[] = [];
    for (const row of fresh) {
      const key = keyOf(row);
      if (this.#inUse.has(key)) {
        throw badRequest(
          `two rows have the same key (${this.#paths}): choose properties that are unique together`,
        );
      }
      this.#inUse.add(key);
      (gone.delete(key) ? changed : added).push(row);
    }
    return { added, changed, removed: [...gone.values()] };
  }
}

/** The value at a path such as `users.id`. It is null if an outer join found no row. */
function valueAt(row: unknown, path: string): unknown {
  let value = row;
  for (const name of path in Object(row) ? [path] : path.split('.')) {
    if (value === null) return null;
    const object = Object(value);
    if (!(name in object)) {
      const names = Object.keys(object).join(', ');
      throw badRequest(`the key "${path}" is not a property of the rows, which have ${names}`);
    }
    value = object[name];
  }
  return value;
}

/** A string that is equal for equal data. Unlike JSON, it distinguishes every SQL value. */
export function identityOf(data: unknown): string {
  return JSON.stringify(data, function (this: Record<string, unknown>, name, converted) {
    const value = this[name];
    if (value instanceof Date) return `date ${value.getTime()}`;
    if (typeof value !== 'object')
      return `${typeof value} ${Object.is(value, -0) ? '-0' : String(value)}`;
    const bytes = value === null ? null : bytesOf(value);
    return bytes === null ? converted : `bytes ${bytesToHex(bytes)}`;
  });
}
