/** Size limits count a result as it is sent, in every encoding. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { connect, type RunningNode, startNode } from '../../../src/exports/index.ts';
import { all, ask, codeOf, first, SECRET } from '../../support/access.ts';

const BYTES = 4000;
const TOO_LARGE = /RESULT_TOO_LARGE|RESPONSE_TOO_LARGE|the result exceeds/;

function rowsOf(count: number, columns: string): string {
  return `WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT ${count}) SELECT ${columns} FROM c`;
}

let node: RunningNode;
let token: string;

beforeAll(async () => {
  const limits = { maxReadBytes: 128 * 1024 };
  node = await startNode({
    storage: 'memory',
    listen: '127.0.0.1:0',
    log: 'silent',
    secretApi: SECRET,
    limits,
  });
  await node.client.batch(
    `CREATE TABLE t (a); CREATE VIEW wide AS SELECT 1 AS ${'n'.repeat(BYTES + 1)}`,
  );
  await node.client.settings.set({ changeMs: 600_000, resultBytes: 128 * 1024 });
  ({ token } = await node.client.tokens.create('small', {
    rights: ['write'],
    limits: { bytes: BYTES },
  }));
});
afterAll(() => node.shutdown());

/** The response, or the first event with data. */
async function textOf(who: string, path: string, body?: unknown): Promise<string> {
  const response = await ask(node.url, who, path, body);
  if (response.headers.get('content-type') !== 'text/event-stream') return response.text();
  let text = '';
  for await (const piece of response.body!.pipeThrough(new TextDecoderStream())) {
    text += piece;
    if (text.endsWith('}\n\n')) break;
  }
  return text;
}

async function count(): Promise<unknown> {
  return node.client.queryValue('SELECT count(*) FROM t');
}

type Way = (sql: string) => [path: string, body: unknown];

const WITH_NAMES: Record<string, Way> = {
  query: (sql) => ['/v1/query', { sql, format: 'objects' }],
  execute: (sql) => ['/v1/execute', { sql, format: 'objects' }],
  txn: (sql) => ['/v1/txn', { statements: [{ sql }], format: 'objects' }],
  batch: (sql) => ['/v1/batch', { sql, format: 'objects' }],
  live: (sql) => ['/v1/live', { sql, format: 'objects' }],
  'rqlite query': (sql) => ['/db/query?associative', [sql]],
  'rqlite execute': (sql) => ['/db/execute?associative', [sql]],
};
const batchOf = (sql: string) => ({ steps: [{ stmt: { sql } }] });
const WAYS: Record<string, Way> = {
  ...WITH_NAMES,
  arrays: (sql) => ['/v1/query', { sql }],
  rqlite: (sql) => ['/db/query', [sql]],
  'Hrana 1': (sql) => ['/v1/execute', { stmt: { sql } }],
  'Hrana execute': (sql) => ['/v2/pipeline', { requests: [{ type: 'execute', stmt: { sql } }] }],
  'Hrana batch': (sql) => ['/v2/pipeline', { requests: [{ type: 'batch', batch: batchOf(sql) }] }],
  'Hrana cursor': (sql) => ['/v3/cursor', { batch: batchOf(sql) }],
};

test.each(Object.entries(WAYS))(
  "%s: a token's bytes counts escapes, Base64 and names",
  async (_, way) => {
    const fits = await textOf(token, ...way("SELECT printf('%.3700c', 'x') AS a"));
    expect(fits).toContain('x'.repeat(3700));
    for (const sql of [
      "SELECT printf('%.1000c', char(1)) AS a",
      'SELECT zeroblob(3500) AS a',
      'SELECT * FROM wide',
    ]) {
      const text = await textOf(token, ...way(sql));
      expect(text, sql).toMatch(TOO_LARGE);
      expect(text.length, sql).toBeLessThan(BYTES);
    }
  },
);

test.each(Object.entries(WITH_NAMES))(
  '%s: repeated names count for the token and the node',
  async (_, way) => {
    const column = `x AS ${'n'.repeat(1000)}`;
    expect(await textOf(token, ...way(rowsOf(5, column)))).toMatch(TOO_LARGE);
    // The node's limit is 1 MiB.
    expect(await textOf(SECRET, ...way(rowsOf(1000, column)))).toContain('n":1000}]');
    expect(await textOf(SECRET, ...way(rowsOf(1100, column)))).toMatch(TOO_LARGE);
  },
);

test('the statements of one request share the limit, and those without columns are free', async () => {
  const sql = "SELECT printf('%.2500c', 'x') AS a";
  const rqlite = JSON.parse(await textOf(token, '/db/query', [sql, sql]));
  expect(rqlite.results).toMatchObject([
    { values: {} },
    { error: expect.stringMatching(TOO_LARGE) },
  ]);
  const execute = (sql: string) => ({ type: 'execute', stmt: { sql } });
  const requests = [sql, sql, ...Array(50).fill('DELETE FROM t')].map(execute);
  const { results } = JSON.parse(await textOf(token, '/v2/pipeline', { requests }));
  const types = results.map(({ type }: { type: string }) => type);
  expect(types).toEqual(['ok', 'error', ...Array(50).fill('ok')]);
});

test("Hrana's type tags count over all pages of a cursor, and long values stay exact", async () => {
  expect(await textOf(token, ...WAYS['Hrana cursor']!(rowsOf(300, 'NULL')))).toMatch(TOO_LARGE);
  const sql = "SELECT zeroblob(70000), 1.0, NULL UNION ALL SELECT printf('%.1c', 'x'), 2, 3";
  const { results } = JSON.parse(await textOf(SECRET, ...WAYS['Hrana execute']!(sql)));
  expect(results[0].response.result.rows[0]).toEqual([
    { type: 'blob', base64: 'A'.repeat(93_334) },
    { type: 'float', value: 1 },
    { type: 'null' },
  ]);
});

test('a write whose RETURNING is too large is applied, and says so', async () => {
  const sql = "INSERT INTO t VALUES (1) RETURNING printf('%.1000c', char(1)) AS a";
  const before = Number(await count());
  expect(JSON.parse(await textOf(token, '/v1/execute', { sql }))).toMatchObject({
    code: 'RESULT_TOO_LARGE',
    outcome: 'applied',
  });
  const rqlite = await ask(node.url, token, '/db/execute', [sql]);
  expect([rqlite.status, await rqlite.text()]).toEqual([
    200,
    expect.stringContaining('outcome: applied'),
  ]);
  expect(await textOf(token, ...WAYS['Hrana execute']!(sql))).toContain('was executed');
  expect(await count()).toBe(before + 3);

  const { id } = JSON.parse(await textOf(token, '/v1/transactions', {}));
  expect(JSON.parse(await textOf(token, `/v1/transactions/${id}/execute`, { sql }))).toMatchObject({
    code: 'RESULT_TOO_LARGE',
    outcome: 'not-applied',
  });
  expect((await ask(node.url, token, `/v1/transactions/${id}/commit`, {})).ok).toBe(false);
  expect(await count()).toBe(before + 3);
});

test('the client protocol counts column names and UTF-8', async () => {
  const db = connect(node.url, { token });
  for (const sql of ['SELECT * FROM wide', "SELECT printf('%.2000c', '€') AS a"]) {
    const ways = [db.query(sql), all(db.stream(sql)), first(db.live(sql)), db.execute(sql)];
    expect(await Promise.all(ways.map(codeOf)), sql).toEqual(ways.map(() => 'RESULT_TOO_LARGE'));
  }
  await db.close();
});

test('the column names of a write are bounded even without rows, and count once for many runs', async () => {
  const sql = 'SELECT * FROM wide WHERE ?';
  const statements = Array(200).fill({ sql, params: [0] });
  await expect(node.client.txn([{ sql: 'DROP TABLE t' }, ...statements])).rejects.toMatchObject({
    code: 'RESULT_TOO_LARGE',
    outcome: 'not-applied',
  });
  await node.client.txn([{ sql, many: Array(200).fill([0]) }, { sql: 'DELETE FROM t' }]);
});

test('a change event counts the names that each change repeats, and no smaller event is lost', async () => {
  const { index } = await node.client.execute(`CREATE TABLE feed (${'n'.repeat(1000)})`);
  const small = await node.client.execute('INSERT INTO feed VALUES (0)');
  const large = await node.client.execute(`INSERT INTO feed ${rowsOf(300, 'x')}`);
  const path = '/v1/changes?tables=feed&after=';
  expect(await textOf(token, path + index)).toContain(`"index":${small.index},`);
  expect(JSON.parse(await textOf(token, path + small.index))).toMatchObject({
    code: 'RESULT_TOO_LARGE',
    hint: expect.stringContaining(`after ${large.index}.`),
  });
  const [, data] = /^data: (.*)$/m.exec(await textOf(SECRET, path + small.index))!;
  expect(JSON.parse(data!).changes).toHaveLength(256);
});
