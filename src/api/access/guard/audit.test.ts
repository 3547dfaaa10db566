import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { operationBytes } from '../../../../test/support/entries.ts';
import type { LogFields } from '../../../platform/logger.ts';
import { QuorliteError } from '../../../util/error.ts';
import { SET } from '../../../wire/modules/webhooks.ts';
import type { Holder } from '../contract.ts';
import { Audit, withoutValues } from './audit.ts';

const WHO: Holder = {
  kind: 'token',
  name: 'app',
  id: '1',
  grant: { rights: ['admin'] },
  expiresAt: null,
};

function auditInto(lines: LogFields[], values = true): Audit {
  return new Audit({
    level: 'writes',
    values,
    write: (line) => lines.push(line),
    monotonicMs: () => 0,
  });
}

test('withoutValues removes all literals and comments, even from truncated SQL', async () => {
  const property = fc.property(fc.string(), fc.nat(), (text, n) => {
    const open = `'${text.replaceAll("'", "''")}`;
    const sql = `SELECT "it's", a1, ${open}', ${n}.5, 0x${n.toString(16)} /* ' */ -- ${text}\n, ${open}`;
    expect(withoutValues(sql, true)).toBe(`SELECT "it's", a1, ?, ?, ? , ?`);
  });
  await fc.assert(property, { seed: 1 });
});

test('values are logged only on request, secrets never, and reads only at their level', () => {
  const lines: LogFields[] = [];
  const audit = auditInto(lines);
  audit.record(
    WHO,
    'writes',
    operationBytes({ op: 'execute', sql: 'SELECT 7, ?', params: ['a'] }),
    null,
  );
  audit.record(
    WHO,
    'admin',
    operationBytes({ op: 'call', code: SET.code, params: ['hook', 'url', 'secret'] }),
    null,
  );
  audit.record(WHO, 'all', { sql: 'SELECT 1' }, null);
  expect(lines).toMatchObject([
    { sql: 'SELECT 7, ?', params: '["a"]' },
    { on: 'hook', params: undefined },
  ]);
});

test('dropped refusals are counted, and a logging failure does not throw', () => {
  const lines: LogFields[] = [];
  const audit = auditInto(lines);
  const refusal = new QuorliteError('FORBIDDEN', 'no');
  for (let n = 0; n < 1000; n++) audit.record(WHO, null, { op: 'x' }, refusal);
  audit.record(WHO, 'admin', { op: 'x' }, null);
  expect([lines.length, lines.at(-1)!['missed']]).toEqual([101, 900]);
  Object.freeze(lines);
  expect(() => audit.record(WHO, 'admin', { op: 'x' }, null)).not.toThrow();
});

test('a comment at the end of a statement neither hides the next one nor shows its values', () => {
  const lines: LogFields[] = [];
  const statements = [{ sql: 'SELECT 1 -- first' }, { sql: "UPDATE t SET a = 'Dear\nAda'" }];
  auditInto(lines, false).record(WHO, 'writes', operationBytes({ op: 'txn', statements }), null);
  expect(lines).toMatchObject([{ sql: 'SELECT ?; UPDATE t SET a = ?' }]);
});

test.each([false, true])(
  'a long comment or value does not hide the SQL after it; values: %s',
  (values) => {
    const lines: LogFields[] = [];
    const long = 'x'.repeat(100_000);
    const audit = auditInto(lines, values);
    const drop = { sql: 'DROP TABLE t' };
    for (const operation of [
      { op: 'execute', sql: `/* ${long} */ DROP TABLE t` },
      { op: 'batch', atomic: true, sql: `SELECT '${long}';${' '.repeat(9000)}DROP TABLE t` },
      { op: 'txn', statements: [{ sql: 'SELECT ?', params: [long] }, drop] },
      { op: 'txn', statements: [...Array(3000).fill({ sql: '-- nothing' }), drop] },
    ] as const) {
      audit.record(WHO, 'writes', operationBytes(operation), null);
    }
    audit.record(WHO, 'writes', { sql: `-- ${long}\nSELECT a FROM t` }, null);
    expect(lines.map((line) => line['shape'] ?? line['sql'])).toEqual([
      'DROP TABLE t',
      'SELECT ?; DROP TABLE t',
      'SELECT ?; DROP TABLE t',
      'DROP TABLE t',
      'SELECT a FROM t',
    ]);
  },
);
