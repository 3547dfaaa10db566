/** Compiling thousands of named parameters as numbered ones has no visible effect. */
import { describe, expect, test } from 'vitest';
import { AMPLE, CommandHost, limits } from '../../test/support/conformance/engine-support.ts';
import { engineUnderTest } from '../../test/support/engine.ts';
import type { SqlError, Writer } from '../engine.ts';
import { PREPARE_BYTES } from '../limits.ts';
import { createMemoryPageStore } from '../page-store/memory.ts';
import { numberNames } from './numbered-parameters.ts';

const names = (count: number, sign = ':p') => Array.from({ length: count }, (_, i) => sign + i);
const ROW = `INSERT INTO t VALUES ${names(600).map((name) => `(${name})`)}`;

function open(): Writer {
  const store = createMemoryPageStore({ maxBytes: 1e7 });
  const writer = engineUnderTest().openWriter(store, new CommandHost(), limits());
  writer.exec('CREATE TABLE t (a)');
  return writer;
}

/** Everything observable about compiling and running a statement. */
function seen(sql: string, prepareBytes: number) {
  const writer = open();
  writer.beginCommand({ ...AMPLE, prepareBytes });
  try {
    const statement = writer.prepare(sql)!;
    const count = statement.parameterCount;
    const given = Array.from({ length: count }, (_, i) => statement.parameterName(i + 1));
    for (let i = 1; i <= count; i++) statement.bind(i, i * 10);
    const rows = [];
    while (statement.step()) rows.push(statement.row());
    const { sql: text, columnCount } = statement;
    const columns = columnCount > 0 ? statement.columnNames() : [];
    const tables = statement.tables();
    const read = writer.prepare('SELECT count(*), sum(a * a) FROM t')!;
    read.step();
    return { text, given, rows, columns, written: tables.written, stored: read.row() };
  } catch (error) {
    const { message, code, offset } = error as SqlError;
    return { message, code, offset };
  } finally {
    writer.close();
  }
}

describe('very many named parameters', () => {
  test.each([
    ['an INSERT', ROW],
    [
      'names of two kinds, twice',
      `${ROW},${names(600)
        .reverse()
        .map((name) => `(${name})`)},(@x${'y'.repeat(9)}),($z_${'ö'.repeat(4)})`,
    ],
    ['a column that is named by its parameter', `${ROW} RETURNING a, :p7, :p8 + 1 AS b`],
    ['quotes and comments', `${ROW}, (':p1'), ("a"), /* :p2 */ (:p3) -- :p4`],
    ['few', `INSERT INTO t VALUES ${names(400).map((name) => `(${name})`)}`],
    ['more than there may be', `INSERT INTO t VALUES ${names(4100).map((name) => `(${name})`)}`],
    ['an unknown table', ROW.replace('INTO t', 'INTO nowhere')],
    ['a mistake behind a name', ROW.replace('(:p500)', '(:p500 :p501)')],
    ['a mistake behind the names', `${ROW} WHERE`],
    ['a text that has plain ones, too', `${ROW},(?)`],
  ])('%s', (_, sql) => {
    expect(seen(sql, PREPARE_BYTES.soft)).toEqual(seen(sql, PREPARE_BYTES.hard));
  });

  test('numbers replace names in place, in order of first appearance', () => {
    const numbered = numberNames(`${ROW}, (:p3), ('é:p4')`)!;
    expect(numbered.names).toEqual(names(600));
    expect(numbered.sql.length).toBe(numbered.given.length);
    expect(numbered.sql).toMatch(
      /^INSERT INTO t VALUES \(\?1 \),\(\?2 \).*\(\?600\s*\), \(\?4 \), \('é:p4'\)$/,
    );
  });

  test('SQL is unchanged if a number is longer than its name, or a name has a suffix', () => {
    expect(numberNames(names(600, ':').join())).toBeNull();
    expect(numberNames(`${names(600)}, $a::b`)).toBeNull();
    expect(numberNames(`${names(600)}, $a(b)`)).toBeNull();
  });
});
