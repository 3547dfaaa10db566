/**
 * Tests Hrana with misbehaving clients: stale batons, other versions, malformed messages and broken
 * connections.
 */
import * as fc from 'fast-check';
import { describe, expect, onTestFinished, test } from 'vitest';
import { patientClient } from '../../../support/process-cluster.ts';
import {
  clientOf,
  counting,
  execute,
  HEADERS,
  type Json,
  post,
  rowsOf,
  sharedCluster,
  socketTo,
  TOKEN,
} from './kit.ts';

// With these timeouts, a leaked lock would outlast every test.
const node = sharedCluster(1, [
  '--limits',
  'transactionIdleMs=600000,transactionMs=600000,maxReadBytes=1048576,maxBodyBytes=1048576',
]);
const HELLO = { type: 'hello', jwt: TOKEN };
const CLOSE = { type: 'close' };

function pipeline(baton: string | null, ...requests: unknown[]): Promise<Json> {
  return post(`${node.url}/v3/pipeline`, { baton, requests });
}

function cursor(texts: string[], signal: AbortSignal | null = null): Promise<Response> {
  const body = JSON.stringify({ batch: { steps: texts.map((sql) => ({ stmt: { sql } })) } });
  return fetch(`${node.url}/v3/cursor`, { method: 'POST', headers: HEADERS, body, signal });
}

async function entriesOf(texts: string[]): Promise<Json[]> {
  return (await (await cursor(texts)).text())
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line));
}

test('a COMMIT that is sent together with a failing statement rolls back', async () => {
  const setup = await pipeline(null, execute('CREATE TABLE halves (a NOT NULL)'));
  const half = ['BEGIN', 'INSERT INTO halves VALUES (1)', 'INSERT INTO halves VALUES (NULL)'];
  const statements = half.map((sql) => execute(sql));
  const together = await pipeline(setup.baton, ...statements, execute('COMMIT'));
  expect(together.results[3]).toMatchObject({ error: { code: 'SQLITE_ABORT' } });
  const reported = await pipeline(together.baton, ...statements);
  const { results } = await pipeline(
    reported.baton,
    execute('COMMIT'),
    execute('SELECT * FROM halves'),
  );
  expect(results).toMatchObject([{ type: 'ok' }, { response: { result: { rows: [[{}]] } } }]);
});

describe('batons', () => {
  test("a transaction's baton is single-use and bound to its token and node", async () => {
    const { token } = await post(`${node.url}/v1/tokens`, {
      name: 'other',
      rights: ['read', 'write'],
    });
    const first = await pipeline(null, execute('CREATE TABLE b (a)'), execute('BEGIN'));
    const insert = execute('INSERT INTO b VALUES (1)');
    const { baton } = await pipeline(first.baton, insert);
    const expired = { status: 400, code: 'STREAM_EXPIRED' };
    expect(await pipeline(first.baton, insert)).toMatchObject(expired);
    expect(
      await post(
        `${node.url}/v3/pipeline`,
        { baton, requests: [insert] },
        { authorization: `Bearer ${token}` },
      ),
    ).toMatchObject(expired);
    expect((await pipeline(baton.replace('1.', '2.'), insert)).message).toContain('at node 2');
    expect(await pipeline(baton, execute('COMMIT'), CLOSE, insert)).toMatchObject({
      baton: null,
      results: [{ type: 'ok' }, { type: 'ok' }, { error: { code: 'STREAM_CLOSED' } }],
    });
    expect(await rowsOf(clientOf(node.url), 'SELECT * FROM b')).toEqual([[1]]);
  });

  test('outside a transaction, a stale baton opens a new stream', async () => {
    const { baton } = await pipeline(null, { type: 'store_sql', sql_id: 1, sql: 'SELECT 1' });
    const stored = { type: 'execute', stmt: { sql_id: 1 } };
    expect((await pipeline(baton, stored, CLOSE)).results[0].type).toBe('ok');
    expect((await pipeline(baton, execute('SELECT 1'), stored)).results).toMatchObject([
      { type: 'ok' },
      { error: { code: 'SQL_NOT_FOUND' } },
    ]);
  });
});

test('a cursor may exceed the row limit of a response, and continues after an error', async () => {
  const [head, ...entries] = await entriesOf([counting(100_001), 'SELECT x', 'BEGIN']);
  expect(entries.slice(100_001)).toMatchObject([
    { type: 'row', row: [{ type: 'integer', value: '100001' }] },
    { type: 'step_end' },
    { type: 'step_error', step: 1 },
    { type: 'step_begin', step: 2 },
    { type: 'step_end' },
  ]);
  const { results } = await pipeline(head.baton, { type: 'get_autocommit' }, CLOSE);
  expect(results[0].response.is_autocommit).toBe(false);
});

test("a cursor reads the stream's last_insert_rowid()", async () => {
  const insert = 'INSERT INTO counted (rowid) VALUES (41)';
  const entries = await entriesOf([
    'CREATE TABLE counted (a)',
    insert,
    'SELECT last_insert_rowid()',
  ]);
  expect(entries.at(-2)).toEqual({ type: 'row', row: [{ type: 'integer', value: '41' }] });
});

describe('a cursor whose last step has run', () => {
  // Far more than the buffers of a socket hold.
  const large = counting(20_000, 'hex(zeroblob(1000))');

  test.each(['unread', 'cut'])('leaves its stream usable when it is %s', async (how) => {
    const cut = new AbortController();
    onTestFinished(() => cut.abort());
    const stored = await pipeline(null, { type: 'store_sql', sql_id: 1, sql: 'SELECT 1' });
    const body = JSON.stringify({
      baton: stored.baton,
      batch: { steps: [{ stmt: { sql: large } }] },
    });
    const init = { method: 'POST', headers: HEADERS, body, signal: cut.signal };
    const { value } = await (await fetch(`${node.url}/v3/cursor`, init)).body!.getReader().read();
    const { baton } = JSON.parse(new TextDecoder().decode(value).split('\n')[0]!);
    if (how === 'cut') cut.abort();
    const { results } = await pipeline(baton, { type: 'execute', stmt: { sql_id: 1 } }, CLOSE);
    expect(results[0].type).toBe('ok');
  });
});

describe('Hrana 1 over HTTP', () => {
  const stmt = (sql: string) => ({ stmt: { sql } });

  test('shares its paths with the HTTP API, and needs only the right to read', async () => {
    const { token } = await post(`${node.url}/v1/tokens`, { name: 'reader', rights: ['read'] });
    const send = (path: string, body: object) =>
      post(`${node.url}/v1/${path}`, body, { authorization: `Bearer ${token}` });
    const rows = [[{ type: 'integer', value: '7' }]];
    expect(await send('execute', stmt('SELECT 7'))).toMatchObject({ result: { rows } });
    const steps = [stmt('SELECT 7'), stmt('CREATE TABLE denied (a)')];
    expect((await send('batch', { batch: { steps } })).result).toMatchObject({
      step_results: [{ rows }, null],
      step_errors: [null, { code: 'FORBIDDEN' }],
    });
    const forbidden = { status: 403, code: 'FORBIDDEN' };
    expect(await send('execute', steps[1]!)).toMatchObject(forbidden);
    for (const path of ['execute', 'batch'])
      expect(await send(path, { sql: 'SELECT 7' })).toMatchObject(forbidden);
  });

  test('rolls back a transaction that a request leaves open', async () => {
    const create = stmt('CREATE TABLE unfinished (a)');
    await post(`${node.url}/v1/batch`, { batch: { steps: [stmt('BEGIN'), create] } });
    expect(await post(`${node.url}/v1/execute`, create)).toMatchObject({ status: 200 });
  });

  test.each([
    [{ stmt: 1 }, {}, 400],
    [{ stmt: { sql_id: 1 } }, {}, 400],
    [stmt('SELECT 1'), { 'idempotency-key': 'a' }, 400],
    [stmt('SELECT 1'), { 'x-namespace': 'shop' }, 404],
  ])('rejects %j with the headers %j', async (body, headers, status) => {
    expect(await post(`${node.url}/v1/execute`, body, headers)).toMatchObject({
      status,
      message: expect.any(String),
    });
  });
});

test('the gRPC protocol of embedded replicas gets the status UNIMPLEMENTED', async () => {
  for (const path of ['wal_log.ReplicationLog/Hello', 'proxy.Proxy/Execute']) {
    const response = await fetch(`${node.url}/${path}`, { method: 'POST' });
    expect([response.headers.get('grpc-status'), await response.text()]).toEqual(['12', '']);
  }
});

describe('a connection that is cut mid-response rolls back and releases the lock', () => {
  const long = Array.from({ length: 200 }, () => 'SELECT zeroblob(500000)');

  test('over HTTP', async () => {
    const cut = new AbortController();
    const response = await cursor(['BEGIN', 'CREATE TABLE cut (a)', ...long, 'COMMIT'], cut.signal);
    await response.body!.getReader().read();
    cut.abort();
    await clientOf(node.url).execute('CREATE TABLE cut (a)');
  });

  test('over a WebSocket', async () => {
    const { socket, ask, request } = await socketTo(node.url);
    await ask(HELLO);
    await request({ type: 'open_stream' });
    const steps = ['BEGIN', 'CREATE TABLE torn (a)', ...long, 'COMMIT'].map((sql) => ({
      stmt: { sql },
    }));
    await request({ type: 'open_cursor', cursor_id: 1, batch: { steps } });
    const { response } = await request({ type: 'fetch_cursor', cursor_id: 1, max_count: 5 });
    expect(response.entries.at(-1)).toMatchObject({ type: 'step_begin', step: 2 });
    socket.terminate();
    await clientOf(node.url).execute('CREATE TABLE torn (a)');
  });
});

test("a result reports its duration, and the steps of a batch share the batch's", async () => {
  const stmt = { sql: counting(1000, 'sum(n)') };
  const batch = { type: 'batch', batch: { steps: [{ stmt }, { stmt }] } };
  const { results } = await pipeline(null, { type: 'execute', stmt }, batch, CLOSE);
  const [first, second] = results[1].response.result.step_results;
  for (const one of [results[0].response.result, first]) expect(one.query_duration_ms).not.toBe(0);
  expect(second).toEqual(first);
});

test('unsupported protocol versions are rejected', async () => {
  expect((await fetch(`${node.url}/v3-protobuf`)).status).toBe(404);
  for (const path of ['v4/pipeline', 'v3-protobuf/cursor']) {
    expect(await post(`${node.url}/${path}`, {})).toMatchObject({
      status: 404,
      message: expect.stringContaining('/v3/pipeline'),
    });
  }
  await expect(socketTo(node.url, ['hrana4'])).rejects.toThrow('400');
  expect((await socketTo(node.url, ['hrana4', 'hrana1', 'hrana2'])).socket.protocol).toBe('hrana2');
});

test.each(['CREATE TEMP TABLE x (a)', "ATTACH ':memory:' AS x", 'SELECT "text"'])(
  '%s is rejected, as the guide documents',
  async (sql) => {
    expect((await pipeline(null, execute(sql))).results[0].error.code).toMatch(/^SQLITE_/);
  },
);

test('size and count limits are enforced', async () => {
  const big = execute('SELECT zeroblob(600000)');
  expect((await pipeline(null, big, big, big)).results[2].error.code).toBe('RESPONSE_TOO_LARGE');
  expect(await pipeline(null, execute(' '.repeat(2 ** 20)))).toMatchObject({ status: 413 });
  const stores = Array.from({ length: 1025 }, (_, i) => ({
    type: 'store_sql',
    sql_id: i,
    sql: '',
  }));
  expect((await pipeline(null, ...stores, CLOSE)).results[1024].error.code).toBe(
    'SQL_STORE_TOO_MANY',
  );
  const steps = Array(200).fill({ stmt: { sql_id: 1 } });
  const { results } = await pipeline(
    null,
    { type: 'store_sql', sql_id: 1, sql: ' '.repeat(500_000) },
    { type: 'batch', batch: { steps } },
    CLOSE,
  );
  expect(results[1].error.code).toBe('ENTRY_TOO_LARGE');
});

test('a cross-origin request is rejected, even with a plain text body', async () => {
  const headers = { origin: 'http://localhost:1', 'content-type': 'text/plain' };
  expect(await post(`${node.url}/v2/pipeline`, { requests: [] }, headers)).toMatchObject({
    status: 403,
  });
});

test.each([
  ['{', 'not JSON'],
  ['{"type":"request"}', 'must be hello'],
  ['{"type":"hello"}', 'token'],
])('a WebSocket that begins with %s is closed', async (message, reason) => {
  const { socket, closed } = await socketTo(node.url);
  socket.send(message);
  expect(await closed).toContain(reason);
});

test('any value in any request field gets a response, never an internal error', async () => {
  const args = [
    { type: 'integer', value: '1' },
    { type: 'float', value: 1 },
  ];
  const stmt = {
    sql: 'SELECT ?, ?, :a',
    args,
    named_args: [{ name: 'a', value: { type: 'blob', base64: '' } }],
    want_rows: true,
  };
  const condition = { type: 'and', conds: [{ type: 'not', cond: { type: 'error', step: 0 } }] };
  const good = { type: 'batch', batch: { steps: [{ stmt }, { stmt, condition }] } };
  const { ask, request } = await socketTo(node.url);
  await ask(HELLO);
  await request({ type: 'open_stream' });
  const changes = fc.tuple(fc.integer({ min: 1, max: 44 }), fc.jsonValue({ maxDepth: 1 }));
  for (const [place, other] of await fc.sample(changes, { seed: 1, numRuns: 200 })) {
    let at = 0;
    const bad = JSON.parse(JSON.stringify(good, (_, value) => (at++ === place ? other : value)));
    expect(JSON.stringify([await pipeline(null, bad), await request(bad)])).not.toContain(
      'CORRUPT',
    );
  }
  const words = fc.constantFrom(
    ...'ALTER TABLE b ALTER COLUMN a TO|WITH|DELETE|FROM b|RETURNING|RELEASE|PRAGMA|a|(|)|,|;|"|:|?0|--'.split(
      '|',
    ),
  );
  for (const parts of await fc.sample(fc.array(words, { maxLength: 4 }), {
    seed: 1,
    numRuns: 150,
  })) {
    const sql = parts.join(' ');
    const answer = await pipeline(
      null,
      execute(sql),
      { type: 'describe', sql },
      { type: 'sequence', sql },
      CLOSE,
    );
    expect(JSON.stringify(answer), sql).not.toContain('CORRUPT');
  }
});

test("/health, /version and /dump respond as on libSQL's server", async () => {
  const get = (path: string) => fetch(node.url + path, { headers: HEADERS });
  expect((await get('/health')).status).toBe(200);
  expect(await (await get('/version')).text()).toMatch(/^quorlite \d/);
  expect(await (await get('/dump')).text()).toContain('COMMIT;');
  expect((await fetch(`${node.url}/dump`)).status).toBe(401);
});

describe('the database name', () => {
  test('is accepted in a header', async () => {
    const ask = (name: string) =>
      post(`${node.url}/v2/pipeline`, { requests: [] }, { 'x-namespace': name });
    expect(await ask('main')).toMatchObject({ status: 200 });
    expect(await ask('shop')).toMatchObject({
      status: 404,
      message: expect.stringContaining('"shop"'),
    });
  });

  test('without the trailing slash that libSQL needs gets a hint', async () => {
    await expect(clientOf(`${node.url}/databases/main`).execute('SELECT 1')).rejects.toThrow(
      'end the URL with a slash',
    );
  });

  test('is accepted in Quorlite URLs', async () => {
    const [main, shop] = ['main', 'shop'].map((name) => {
      const db = patientClient(`${node.url}/databases/${name}`, { token: TOKEN });
      onTestFinished(() => db.close());
      return db;
    });
    expect(await main!.query('SELECT 1 AS a')).toEqual([{ a: 1 }]);
    await expect(shop!.query('SELECT 1')).rejects.toThrow('there is no database "shop"');
    await socketTo(`${node.url}/databases/main/v1/stream`, []);
    expect(await post(`${node.url}/databases/main/v1/query`, { sql: 'SELECT 1' })).toMatchObject({
      rows: [[1]],
    });
  });
});
