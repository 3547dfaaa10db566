/** The size of the database after a call, for `meta.size_after`. */
import { ON_SIZE } from '../../../../client/call-options.ts';
import { forRead } from '../../../../client/run.ts';
import { mayRead } from '../../../../sql/may-read.ts';
import { type ArrayResult, Connection, type OrmStatement } from '../connection.ts';

const PAGE_BYTES = 4096;

/** The size of the database when the log entry `index` was the last applied one. */
export interface DatabaseSize {
  readonly bytes: number;
  readonly index: number;
}

/**
 * A write's response has the size. For a read, it is in `reported`, or else a second read runs beside it. If that size is missing
 * or older than the results, it is read afterwards, and is NaN if that fails. There must be a statement.
 */
export async function sendWithSize(
  connection: Connection,
  statements: readonly OrmStatement[],
  send: (connection: Connection) => Promise<ArrayResult[]>,
  reported: (() => DatabaseSize | undefined) | undefined,
): Promise<{ readonly results: ArrayResult[]; readonly bytes: number }> {
  let written: number | undefined;
  const options = { ...connection.options, [ON_SIZE]: (bytes: number) => (written = bytes) };
  const sending = send(new Connection(connection.client, options));
  const readsBeside = !reported && statements.every(({ sql }) => mayRead(sql));
  const beside = readsBeside ? readSize(connection) : undefined;
  const results = await sending;
  if (written !== undefined) return { results, bytes: written };
  const { index } = results.at(-1)!;
  const known = reported ? reported() : await beside;
  const size = known && known.index >= index ? known : await readSize(connection, index);
  return { results, bytes: size?.bytes ?? Number.NaN };
}

/** It never rejects, because the application's call has succeeded, or reports its own error. */
function readSize(
  { client, options }: Connection,
  minIndex?: number,
): Promise<DatabaseSize | undefined> {
  const freshness = minIndex ? { ...options, consistency: 'session' as const, minIndex } : options;
  return client.queryRaw('PRAGMA page_count', [], forRead(freshness)).then(
    ({ rows, index }) => ({ bytes: Number(rows[0]?.[0]) * PAGE_BYTES, index }),
    () => undefined,
  );
}
