/** Tests the exact responses of the rqlite API, at a follower in a cluster of three processes. */

import { gunzipSync } from 'node:zlib';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { ciOrCampaign } from '../../../support/campaign.ts';
import { eventually, type ProcessCluster } from '../../../support/process-cluster.ts';
import { ask, basic, leaderFirst, newToken, SECRET, startCluster } from './kit.ts';

let cluster: ProcessCluster;
let url = '';

beforeAll(async () => {
  cluster = await startCluster();
  url = (await leaderFirst(cluster))[1]!.url;
});
afterAll(() => cluster?.dispose());

/** The response body, prefixed with its status unless that is 200. */
async function text(path: string, body?: unknown, init?: RequestInit): Promise<string> {
  const response = await ask(url + path, body, init);
  return (response.status === 200 ? '' : `${response.status} `) + (await response.text());
}

async function results(
  path: string,
  body: unknown,
  init?: RequestInit,
): Promise<{ error?: string; values?: unknown[][] }[]> {
  const answer = await text(path, body, init);
  if (!answer.startsWith('{')) throw new Error(answer);
  return JSON.parse(answer).results;
}

async function run(...statements: unknown[]): Promise<void> {
  expect((await results('/db/execute', statements)).filter(({ error }) => error)).toEqual([]);
}

async function cells(statement: unknown): Promise<unknown> {
  const [first] = await results('/db/query', [statement]);
  return first!.error ?? first!.values?.flat() ?? [];
}

async function lastIndex(): Promise<number> {
  return Number(await text('/status?key=store.fsm_index'));
}

describe('responses', () => {
  test('have the shapes of rqlite', async () => {
    const select = ['SELECT id,name,b FROM t WHERE id=1'];
    const head = '"columns":["id","name","b"],"types":["integer","text","blob"]';
    const steps: [path: string, body: unknown, results: string][] = [
      ['execute', ['CREATE TABLE t(id INTEGER PRIMARY KEY, name TEXT, b BLOB)', '', ' ;'], '{}'],
      ['query', select, `{${head}}`],
      [
        'execute',
        [
          ['INSERT INTO t(name,b) VALUES(?,?)', 'ann', "x'01ff'"],
          ['INSERT INTO t(name) VALUES(:n)', { n: 'bob' }],
        ],
        '{"last_insert_id":1,"rows_affected":1},{"last_insert_id":2,"rows_affected":1}',
      ],
      ['query', select, `{${head},"values":[[1,"ann","Af8="]]}`],
      ['query?blob_array=false&level=none&other', select, `{${head},"values":[[1,"ann",[1,255]]]}`],
      [
        'query?associative',
        select,
        '{"types":{"b":"blob","id":"integer","name":"text"},"rows":[{"b":"Af8=","id":1,"name":"ann"}]}',
      ],
      [
        'query?associative&errors=v1',
        ['SELECT * FROM x'],
        '{"rows":[],"error":"no such table: x"}',
      ],
      [
        'query?errors=v1',
        ['DELETE FROM t'],
        '{"error":"attempt to change database via query operation"}',
      ],
      [
        'request?associative',
        ['INSERT INTO t(id) VALUES(3)', 'SELECT count(*) n FROM t'],
        '{"last_insert_id":3,"rows_affected":1,"rows":null},{"types":{"n":"integer"},"rows":[{"n":3}]}',
      ],
      ['request', ['WITH one AS (SELECT 3) DELETE FROM t WHERE id IN one'], '{"rows_affected":1}'],
      [
        'execute',
        ['DELETE FROM t WHERE id=2 RETURNING name'],
        '{"columns":["name"],"types":["text"],"values":[["bob"]]}',
      ],
      [
        'query',
        '[["SELECT ? a, typeof(?) b, ? c, 1.0 d, NULL e", 9223372036854775807, 1.0, "<&>"]]',
        '{"columns":["a","b","c","d","e"],"types":["integer","text","text","real",""],"values":[[9223372036854775807,"real","\\u003c\\u0026\\u003e",1,null]]}',
      ],
    ];
    for (const [path, body, shown] of steps)
      expect(await text(`/db/${path}`, body)).toBe(`{"results":[${shown}]}`);
    expect(
      await text('/db/execute?timings&raft_index', 'DELETE FROM t', {
        headers: { 'content-type': 'text/plain' },
      }),
    ).toMatch(/^{"results":\[{"rows_affected":1,"time":[\d.]+}\],"time":[\d.]+,"raft_index":\d+}$/);
  });

  test('format booleans, times and strings by the declared type', async () => {
    await run(
      'CREATE TABLE typed(a BOOLEAN, b DATETIME, c DATE, d TIMESTAMP, e DATETIME, f DATE, g TEXT)',
      [
        'INSERT INTO typed VALUES(?,?,?,?,?,?,?)',
        true,
        '2020-01-02 03:04:05.250+02:00',
        '2020-01-02',
        1e9,
        1_500_000_000_100,
        'soon',
        [104, 105],
      ],
    );
    expect(await cells('SELECT * FROM typed')).toEqual([
      true,
      '2020-01-02T03:04:05.25+02:00',
      '2020-01-02T00:00:00Z',
      '2001-09-09T01:46:40Z',
      '2017-07-14T02:40:00.1Z',
      'soon',
      'hi',
    ]);
  });

  test.each(['', 'associative&blob_array'])(
    'contain long values in full, also when pretty-printed: %s',
    async (flags) => {
      const long = '"\\{[,:😀'.repeat(20_000);
      const body = [['SELECT ? a, ? b', long, `x'${'fe'.repeat(70_000)}'`], 'SELECT 1 WHERE 0'];
      const plain = JSON.parse(await text(`/db/query?${flags}`, body));
      const bytes = Buffer.alloc(70_000, 254);
      if (flags) expect(plain.results[0].rows).toEqual([{ a: long, b: [...bytes] }]);
      else expect(plain.results[0].values).toEqual([[long, bytes.toString('base64')]]);
      expect(await text(`/db/query?pretty&${flags}`, body)).toBe(JSON.stringify(plain, null, 4));
    },
  );

  test.each([
    ['/db/execute', '[]', '400 no statements'],
    ['/db/execute', '[', '400 invalid JSON body'],
    ['/db/execute', '{}', '400 invalid request'],
    ['/db/execute', '[[1]]', '400 invalid request'],
    ['/db/execute', '[["SELECT ?", [256]]]', '400 unsupported type'],
    ['/db/execute', '[["SELECT :a", {"a": {}}]]', '400 unsupported type'],
    ['/db/execute', undefined, '405'],
    ['/db/query?q=', undefined, '400 query parameter not set'],
    ['/db/query?timeout=5', '[]', '400 timeout is not a valid duration'],
    ['/db/query?retries=x', '[]', '400 retries is not a valid integer'],
    ['/db/query?freshness_strict', '[]', '400 freshness_strict requires freshness'],
    ['/nodes?ver=3', undefined, '400 ver must be 1 or 2'],
    ['/db/backup?fmt=zip', undefined, '400 fmt must be'],
    ['/leader', '{"id":"9"}', '404 no node has this ID'],
  ])('%s with %s is %s', async (path, body, begin) => {
    expect((await text(path, body)).slice(0, begin.length)).toBe(begin);
  });
});

describe('statements', () => {
  test('bind parameters by name, otherwise by position', async () => {
    expect(
      await cells(["SELECT :a, ?, ':b?', @b, :a, $c -- ?", { a: null, spare: 0 }, 2, { b: 3 }, 4]),
    ).toEqual([null, 2, ':b?', 3, null, 4]);
    expect(await cells(['SELECT ?; SELECT ?2, ?1;', 1, 2, 3])).toEqual([3, 2]);
    expect(await cells(['SELECT :a, :b', { b: 1 }])).toMatch(/2 parameters, 1 given/);
    expect(await cells(['SELECT ?, ?, ?', "x'zz'", "x'0'", "X''"])).toEqual(["x'zz'", "x'0'", '']);
    expect(await cells(['SELECT :a', 1, 2])).toMatch(/1 parameter, 2 given/);
  });

  test('run independently, and an idempotency key prevents a second run', async () => {
    await run('CREATE TABLE alone(n CHECK (n % 7))');
    const numbers = Array.from({ length: 30 }, (_, n) => n);
    const body = [...numbers.map((n) => ['INSERT INTO alone VALUES(? + "0")', n]), 'VACUUM'];
    const init = { headers: { 'idempotency-key': 'alone' } };
    const first = await results('/db/execute', body, init);
    expect(first.flatMap(({ error }, n) => (error ? n : []))).toEqual([0, 7, 14, 21, 28]);
    expect(await results('/db/execute', body, init)).toEqual(first);
    expect(await cells('SELECT n FROM alone')).toEqual(numbers.filter((n) => n % 7));
  });

  test('are atomic with ?transaction, within one string, and between BEGIN and COMMIT', async () => {
    await run('CREATE TABLE whole(n UNIQUE)');
    const [one, two] = ['INSERT INTO whole VALUES(1)', 'INSERT INTO whole VALUES(2)'];
    const message = 'UNIQUE constraint failed: whole.n';
    const failure = {
      error: message,
      error_v2: { message, sqlite: { code: 19, extended_code: 2067 } },
    };
    expect(await results('/db/execute?transaction', [one, one, two])).toEqual([{}, failure]);
    expect(await results('/db/execute', [`${one};${one}`])).toEqual([failure]);
    for (const body of [
      ['BEGIN', one, one, 'COMMIT'],
      ['BEGIN', one, 'ROLLBACK'],
      ['BEGIN', one],
    ]) {
      expect((await results('/db/execute', body)).filter(({ error }) => error)).toHaveLength(
        body.length,
      );
    }
    expect(await cells('SELECT n FROM whole')).toEqual([]);
    await run('BEGIN', one, 'COMMIT', `BEGIN; ${two}; END;`);
    await run('BEGIN; COMMIT');
    expect(await cells('SELECT n FROM whole')).toEqual([1, 2]);
  });

  test('in a read-only transaction see one snapshot during concurrent writes', async () => {
    await run('CREATE TABLE moving AS SELECT 0 n');
    let isReading = true;
    const writing = eventually(() => run('UPDATE moving SET n = n + 1').then(() => !isReading));
    const slow =
      'WITH s(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM s LIMIT 20000) SELECT n, "x", max(i) FROM moving, s';
    const [bad, ...seen] = await results('/db/query?transaction', [
      'DELETE FROM moving',
      ...Array(30).fill(slow),
    ]);
    isReading = false;
    await writing;
    expect(bad!.error).toMatch(/^attempt to change/);
    expect(seen.map(({ values }) => values)).toEqual(
      Array(30).fill([[seen[0]!.values![0]![0], 'x', 20_000]]),
    );
  });

  test('can rebuild a table without losing child rows', async () => {
    await run(
      'CREATE TABLE p(id PRIMARY KEY); CREATE TABLE c(p REFERENCES p ON DELETE CASCADE); INSERT INTO p VALUES(1); INSERT INTO c VALUES(1)',
    );
    const rebuild = (from: string): string[] => [
      'PRAGMA foreign_keys=OFF',
      'CREATE TABLE q(id PRIMARY KEY)',
      `INSERT INTO q SELECT * FROM ${from}`,
      'DROP TABLE p',
      'ALTER TABLE q RENAME TO p',
    ];
    expect((await results('/db/execute', rebuild('typo')))[2]).toMatchObject({
      error: 'no such table: typo',
    });
    await run(...rebuild('p'));
    expect(await cells('SELECT * FROM c')).toEqual([1]);
  });

  test('defer foreign keys only until COMMIT', async () => {
    await run('CREATE TABLE dp(id PRIMARY KEY); CREATE TABLE dc(p REFERENCES dp)');
    const [child, parent] = ['dc', 'dp'].map((table) => `INSERT INTO ${table} VALUES(1)`);
    const deferred = ['BEGIN', 'PRAGMA defer_foreign_keys=ON', child!, parent!, 'COMMIT'];
    const later = ['INSERT INTO dc VALUES(2)', 'INSERT INTO dp VALUES(2)'];
    await results('/db/execute', [...deferred, ...later]);
    expect(await cells('SELECT p FROM dc UNION ALL SELECT id FROM dp')).toEqual([1, 1, 2]);
  });

  test('treat a double-quoted name as a string if no column matches', async () => {
    await run(
      'CREATE TABLE "quoted"("a" CHECK (a NOT IN ("x", "y")), b DEFAULT "d")',
      `INSERT INTO "quoted"("a") VALUES ("b"), ("it's ""é""")`,
    );
    await results('/db/execute?transaction', [
      'UPDATE quoted SET b = "é😀" || "c" || "b"',
      'ALTER TABLE quoted ADD c DEFAULT 7',
      'UPDATE quoted SET b = b || "c" || "!"',
    ]);
    expect(await cells('SELECT "a", "b" FROM quoted WHERE a != ""')).toEqual([
      'b',
      'é😀cd7!',
      `it's "é"`,
      'é😀cd7!',
    ]);
    expect(await cells(`SELECT length("${'n'.repeat(2000)}")`)).toEqual([2000]);
    const before = await lastIndex();
    await run(
      ...Array.from({ length: 200 }, (_, n) => `UPDATE quoted SET b = "v${n}" WHERE "a" != "z"`),
    );
    expect((await lastIndex()) - before).toBeLessThan(10);
    expect(await cells('SELECT DISTINCT b FROM quoted')).toEqual(['v199']);
  });

  test('may run long, unless db_timeout is given', async () => {
    const limits = (softSteps: number, hardSteps: number) =>
      text(
        '/v1/settings',
        { softSteps, hardSteps },
        { method: 'PATCH', headers: { authorization: `Bearer ${SECRET}` } },
      );
    expect(await limits(100, 1100)).toMatch(/^{/);
    const long =
      'CREATE TABLE long AS WITH s(n) AS (SELECT 1 UNION ALL SELECT n+1 FROM s LIMIT 1000000) SELECT max(n) FROM s';
    expect(
      await results('/db/execute?db_timeout=1m30s&errors=v1', [long, 'CREATE TABLE short(n)']),
    ).toEqual([{ error: 'execute timeout' }, {}]);
    await run(long);
    await limits(2000, 4000);
  });

  test('that are queued are committed before the response', async () => {
    const first = await text('/db/execute?queue', [
      'CREATE TABLE queued(n)',
      'nonsense',
      'INSERT INTO queued VALUES(1)',
    ]);
    expect(first).toMatch(/^{"results":\[\],"sequence_number":\d{19}}$/);
    expect(await cells('SELECT n FROM queued')).toEqual([1]);
    expect((await text('/db/execute?queue&wait', [])) > first).toBe(true);
  });
});

describe('a backup', () => {
  test.each(['', 'fmt=sql&tables=kept', 'compress&vacuum&noleader'])(
    'can be loaded again: %s',
    async (flags) => {
      expect(
        await text(
          '/db/load',
          'DROP TABLE IF EXISTS kept; CREATE TABLE kept(n); INSERT INTO kept VALUES("one")',
        ),
      ).toContain('"rows_affected":1');
      const bytes = await (await ask(`${url}/db/backup?${flags}`)).arrayBuffer();
      const plain = flags.includes('compress') ? gunzipSync(bytes) : Buffer.from(bytes);
      expect(plain.toString()).toContain(flags.includes('sql') ? 'INSERT INTO' : 'SQLite format 3');
      await run(flags.includes('sql') ? 'DROP TABLE kept' : 'UPDATE kept SET n = 2');
      expect(await text('/db/load', bytes)).toBe('{"results":[]}');
      expect(await cells('SELECT n FROM kept')).toEqual(['one']);
    },
  );

  test('as a dump replaces only the tables that it drops', async () => {
    const tables = `CREATE TABLE dumped(n); CREATE INDEX dumped_n ON dumped(n);
      CREATE VIRTUAL TABLE dumped_words USING fts5(text);`;
    await run(`${tables} INSERT INTO dumped VALUES(1)`);
    const dump = (drops: string): string =>
      `BEGIN; ${drops} ${tables} INSERT INTO dumped VALUES(2); COMMIT;`;
    const drop = 'DROP TABLE IF EXISTS dumped_words;';
    expect(await text('/db/load', dump(drop))).toMatch(
      /^409 the database already has table dumped, index dumped_n\b.*drop them first/,
    );
    expect(await cells('SELECT n FROM dumped')).toEqual([1]);
    expect(await text('/db/load', dump(`${drop} DROP TABLE dumped;`))).toBe('{"results":[]}');
    expect(await cells('SELECT n FROM dumped')).toEqual([2]);
  });

  test('is refused as a SQLite file while the database has tables or views that it lacks', async () => {
    await run(
      'CREATE TABLE saved(n, v F32_BLOB(2))',
      'CREATE INDEX near ON saved(libsql_vector_idx(v))',
      'CREATE VIRTUAL TABLE saved_words USING fts5(text)',
      'INSERT INTO saved(n) VALUES(1)',
    );
    const bytes = await (await ask(`${url}/db/backup`)).arrayBuffer();
    await run(
      'UPDATE saved SET n = 2',
      'CREATE VIRTUAL TABLE newer USING fts5(text)',
      'CREATE VIEW newest AS SELECT 1',
    );
    for (const path of ['/db/load', '/boot']) {
      expect(await text(path, bytes)).toMatch(
        /^409 the database has table newer, view newest, which the file lacks.*drop them first/,
      );
    }
    expect(await cells('SELECT n FROM saved')).toEqual([2]);
    await run('DROP TABLE newer', 'DROP VIEW newest');
    expect(await text('/boot', bytes)).toBe('{"results":[]}');
    expect(await cells('SELECT n FROM saved')).toEqual([1]);
  });
});

describe('callers', () => {
  test('may name the database main, and no other', async () => {
    expect(await text('/databases/main/db/query?q=SELECT+1')).toContain('[[1]]');
    expect(await text('/databases/shop/db/query?q=SELECT+1')).toMatch(/^404 .*shop/);
  });

  test('with a wrong password are rejected on every route', async () => {
    for (const path of ['/db/query', '/db/backup', '/status', '/nodes', '/leader']) {
      const response = await ask(url + path, undefined, { headers: basic('wrong') });
      expect([response.status, response.headers.get('www-authenticate')]).toEqual([
        401,
        'Basic realm="rqlite"',
      ]);
    }
    for (const path of [
      '/db/execute',
      '/db/request',
      '/db/load',
      '/boot',
      '/leader',
      '/snapshot',
    ]) {
      expect(await text(path, [], { headers: { authorization: 'Basic !' } })).toMatch(/^401/);
    }
  });

  test('with a token are limited to its rights', async () => {
    await run('CREATE TABLE mine(n); CREATE TABLE theirs(n)');
    const reader = { headers: basic(await newToken(url, 'reader', { rights: ['read'] })) };
    const narrow = {
      headers: basic(await newToken(url, 'narrow', { rights: ['write'], tables: ['mine'] })),
    };
    const insert = 'WITH x AS (SELECT 1) INSERT INTO mine VALUES(upper("a"))';
    expect(await text('/db/request', ['SELECT 1'], reader)).toContain('[[1]]');
    for (const path of ['/db/execute', '/db/execute?queue', '/db/request']) {
      expect(await text(path, [insert], reader)).toMatch(/^401 .*write/);
      expect(await text(path, [insert, 'DELETE FROM theirs'], narrow)).toMatch(/^401 .*theirs/);
    }
    for (const path of ['/db/load', '/boot', '/leader', '/snapshot'])
      expect(await text(path, '', narrow)).toMatch(/^401 .*admin/);
    for (const path of ['/db/backup', '/db/query?q=SELECT+*+FROM+theirs'])
      expect(await text(path, undefined, narrow)).toMatch(/^401/);
    await results('/db/execute', [insert], narrow);
    expect(await cells('SELECT n FROM mine')).toEqual(['A']);
  });

  test("may use curl's default content type, but not from a web page's form", async () => {
    const headers = {
      'content-type': 'application/x-www-form-urlencoded',
      authorization: `Bearer ${SECRET}`,
    };
    expect(await text('/db/query', ['SELECT 1'], { headers })).toContain('[[1]]');
    expect(await text('/db/query', ['SELECT 1'], { headers: { ...headers, origin: url } })).toMatch(
      /^400 browser requests/,
    );
  });

  test('are redirected to the leader on request, except through a proxy', async () => {
    const [leader, follower] = await leaderFirst(cluster);
    url = follower!.url;
    const path = '/db/query?redirect&q=SELECT+1';
    const response = await ask(url + path);
    expect([response.status, response.headers.get('location')]).toEqual([301, leader!.url + path]);
    const boot = await ask(`${url}/boot?redirect`, 'DROP TABLE none');
    expect(boot.headers.get('location')).toBe(`${leader!.url}/boot?redirect`);
    expect(await text(`${path}&level=none`)).toContain('[[1]]');
    expect(JSON.parse(await text('/leader'))).toMatchObject({
      api_addr: leader!.url,
      leader: true,
    });
    const headers = { 'x-forwarded-host': 'db.example', 'x-forwarded-proto': 'https' };
    expect(await text(path, undefined, { headers })).toContain('[[1]]');
    expect(await text('/nodes?ver=2', undefined, { headers })).not.toContain('http://');
  });
});

describe('under faults', { timeout: 120_000 }, () => {
  test('a huge batch with one bad statement applies the rest, and oversized responses are cut off', async () => {
    await run('CREATE TABLE huge(n UNIQUE)');
    // One command holds at most 10,000 statements.
    const count = ciOrCampaign(12_000, 50_000);
    const bad = count / 2 + 1;
    const body = Array.from({ length: count }, (_, n) => [
      'INSERT INTO huge VALUES(?)',
      n === bad ? 0 : n,
    ]);
    expect(
      (await results('/db/execute', body)).flatMap(({ error }, n) => (error ? n : [])),
    ).toEqual([bad]);
    for (const path of [
      `/db/query?q=SELECT+zeroblob(${15e6 / count})+FROM+huge`,
      '/db/backup?fmt=sql&compress',
    ]) {
      const reader = (await ask(url + path)).body!.getReader();
      await reader.read();
      await reader.cancel();
    }
    const quotes = `INSERT INTO huge VALUES("${"'".repeat(5_000_000)}")`;
    expect((await results('/db/execute', [quotes]))[0]!.error).toBeDefined();
    const flood = await results('/db/execute', [
      ...Array(50).fill('SELECT hex(zeroblob(500000))'),
      'DELETE FROM huge',
    ]);
    expect(flood.at(-1)!.error).toMatch(/not.applied/);
    expect(await cells('SELECT count(*) FROM huge')).toEqual([count - 1]);
    expect(await text('/db/query', Array(100).fill('SELECT zeroblob(1000000)'))).toMatch(
      /^413 these statements/,
    );
    expect(cluster.nodes.map(({ output }) => output).join()).not.toMatch(/request failed/);
  });

  test('writes take effect once across a failover, and fail without a quorum', async () => {
    const [old, next, other] = await leaderFirst(cluster);
    url = other!.url;
    expect(await text('/leader', { id: String(next!.id) })).toBe('');
    expect(await text('/snapshot', '')).toBe('');
    await run('CREATE TABLE once(n)');
    await Promise.all(
      Array.from({ length: 8 }, async (_, writer) => {
        for (let n = 0; n < 20; n++) {
          if (writer === 0 && n === 10) await next!.stop('SIGKILL');
          await results('/db/execute?timeout=1m', [
            ['INSERT INTO once VALUES(?)', writer * 20 + n],
          ]);
        }
      }),
    );
    expect(await cells('SELECT count(*), count(DISTINCT n) FROM once')).toEqual([160, 160]);
    expect(JSON.parse(await text('/nodes'))[next!.id]).toMatchObject({ reachable: false });
    expect(await text('/remove', { id: String(next!.id) }, { method: 'DELETE' })).toBe('');

    // A forwarded write may still be applied, and an error status would make clients resend it.
    await text('/leader', { id: String(old!.id) });
    await run('DELETE FROM once');
    old!.signal('SIGSTOP');
    expect(await text('/db/execute?timeout=200ms', ['DELETE FROM once'])).toMatch(
      /^{"results":\[{"error":"[^"]*outcome: unknown|^503 leader not found/,
    );
    await old!.stop('SIGKILL');
    await eventually(async () => (await text('/leader')) === '503 leader not found\n');
    expect(await text('/db/execute?timeout=100ms', ['DELETE FROM once'])).toBe(
      '503 leader not found\n',
    );
    expect(await text('/db/query?q=SELECT+1&level=none')).toContain('[[1]]');
    expect(await text('/db/query?q=SELECT+1&level=none&freshness=10ms')).toBe(
      '{"results":[],"error":"stale read"}',
    );
    expect([
      (await ask(`${url}/readyz`)).status,
      (await ask(`${url}/readyz?noleader`)).status,
    ]).toEqual([503, 200]);
  });
});
