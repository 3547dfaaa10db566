import { describe, expect, test } from 'vitest';
import { createAskedApi } from '../../test/support/api-by-path.ts';
import { createRecorder } from '../../test/support/recorder-service.ts';
import type { LogEntry, LogPage, LogRequest } from '../node/contract.ts';

const ENTRY: LogEntry = {
  index: 7,
  term: 2,
  kind: 'commands',
  bytes: 99,
  slow: false,
  wallMs: 1000,
  commandCount: 1,
  commands: [],
  membership: null,
};

function app(entries: readonly LogEntry[], asked: LogRequest[] = []) {
  const service = createRecorder();
  const page: LogPage = { entries, first: 5, last: 9, commit: 8, applied: 7 };
  service.log = (request) => {
    asked.push(request);
    return page;
  };
  return createAskedApi({ service, about: { version: '1' } });
}

async function commandOf(operation: object, query = ''): Promise<unknown> {
  const commands = [{ from: 'session', operation }] as never;
  const response = await app([{ ...ENTRY, commands }]).request(`/v1/log${query}`);
  const body = (await response.json()) as { entries: { commands: unknown[] }[] };
  return body.entries[0]!.commands[0];
}

test('the log route forwards from and limit, and returns the positions', async () => {
  const asked: LogRequest[] = [];
  const response = await app([ENTRY], asked).request('/v1/log?from=6&limit=3');
  expect(asked).toEqual([{ from: 6, limit: 3 }]);
  expect(await response.json()).toMatchObject({
    first: 5,
    last: 9,
    commit: 8,
    applied: 7,
    index: 7,
  });
  await app([], asked).request('/v1/log');
  expect(asked[1]).toEqual({ from: undefined, limit: 50 });
});

test.each(['from=0', 'from=x', 'limit=0', 'limit=501', 'values=1', 'form=1'])(
  '%s is refused',
  async (query) => expect((await app([]).request(`/v1/log?${query}`)).status).toBe(400),
);

describe('parameters', () => {
  const params = [1, 2.5, 'ada', Uint8Array.of(1, 2), null, 2n ** 60n];
  const operation = { op: 'execute', sql: 'INSERT', params, slow: false };

  test('are shown as types by default', async () => {
    expect(await commandOf(operation)).toEqual({
      from: 'session',
      op: 'execute',
      sql: 'INSERT',
      params: [
        { type: 'integer' },
        { type: 'real' },
        { type: 'text', length: 3 },
        { type: 'blob', length: 2 },
        { type: 'null' },
        { type: 'integer' },
      ],
    });
  });

  test('include short values on request', async () => {
    const long = { ...operation, params: { ':a': 'x'.repeat(1001), ':b': 2n ** 60n } };
    expect(await commandOf(long, '?values=true')).toMatchObject({
      params: {
        ':a': { type: 'text', length: 1001 },
        ':b': { type: 'integer', value: { $int: String(2n ** 60n) } },
      },
    });
    expect(JSON.stringify(await commandOf(long, '?values=true'))).not.toContain('xxx');
  });

  test('are shown only for the first of many runs', async () => {
    const statements = [{ sql: 'a', many: [[1], ['x']], params: undefined, expect: undefined }];
    expect(await commandOf({ op: 'txn', statements, guard: undefined, slow: false })).toEqual({
      from: 'session',
      op: 'txn',
      statementCount: 1,
      statements: [{ sql: 'a', runs: 2, params: [{ type: 'integer' }] }],
    });
  });
});

test('long SQL is truncated, and a large result page keeps the newest entries', async () => {
  const sql = 'y'.repeat(5000);
  const operation = { op: 'batch', sql, atomic: true, slow: false };
  expect(await commandOf(operation)).toMatchObject({ sqlLength: 5000, sql: 'y'.repeat(2000) });
  const commands = Array.from({ length: 100 }, () => ({ from: 'key', operation })) as never;
  const entries = Array.from({ length: 50 }, (_, i) => ({ ...ENTRY, index: i + 1, commands }));
  const response = await app(entries).request('/v1/log');
  const text = await response.text();
  expect(text.length).toBeLessThan(5_000_000);
  const shown = (JSON.parse(text) as { entries: LogEntry[] }).entries.map(({ index }) => index);
  expect(shown.at(-1)).toBe(50);
  expect(shown.length).toBeLessThan(50);
});

test('membership entries and undecodable commands are listed', async () => {
  const membership = { type: 'change', changes: [{ type: 'remove', replica: 255 }] } as const;
  const odd = [{ from: 'node', operation: null }] as const;
  const response = await app([
    { ...ENTRY, kind: 'membership', membership },
    { ...ENTRY, commands: odd },
    { ...ENTRY, kind: 'empty' },
  ]).request('/v1/log');
  const { entries } = (await response.json()) as { entries: unknown[] };
  expect(entries).toMatchObject([
    { membership: { type: 'change', changes: [{ type: 'remove', replica: '000000000000ff' }] } },
    { commands: [{ from: 'node', op: null }] },
    { kind: 'empty' },
  ]);
});

test('a node without log inspection returns 501', async () => {
  const api = createAskedApi({ service: createRecorder(), about: { version: '1' } });
  expect((await api.request('/v1/log')).status).toBe(501);
});
