/**
 * Sends the forms of SQL that Quorlite adds to its engine through every entry point: UPDATE and DELETE with LIMIT, TEMP
 * objects and writes to `sqlite_sequence`. The `sqlite3` program is the reference, because sql.js lacks the first.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { connect, type RunningNode, startNode } from '../../../src/exports/index.ts';
import { ENTRY_POINTS, type Target } from './entry-points.ts';

const SETUP = `
  CREATE TABLE jobs (id INTEGER PRIMARY KEY AUTOINCREMENT, rank);
  CREATE TABLE tags (name, n, PRIMARY KEY (name, n)) WITHOUT ROWID;
  CREATE TABLE log (what);
  INSERT INTO jobs (rank) VALUES (5), (3), (9), (1), (7), (4);
  INSERT INTO tags VALUES ('a', 1), ('a', 2), ('b', 1), ('c', 3);
  CREATE VIEW ranks AS SELECT rank FROM jobs;
  CREATE TRIGGER unrank INSTEAD OF DELETE ON ranks BEGIN INSERT INTO log VALUES (old.rank); END;
`;
const CONTENT = `SELECT 'jobs ' || id || ' ' || rank FROM jobs UNION ALL SELECT 'tags ' || name || n FROM tags
  UNION ALL SELECT 'log ' || what FROM log UNION ALL SELECT 'counter ' || seq FROM sqlite_sequence WHERE name = 'jobs'
  UNION ALL SELECT name FROM sqlite_schema WHERE name NOT GLOB '*lite_*' ORDER BY 1`;

const FORMS = {
  limits: [
    "DELETE FROM jobs AS j WHERE j.rank > 1 RETURNING 'seen:' || id AS v ORDER BY rank DESC LIMIT 1 OFFSET 1",
    'UPDATE tags SET n = n + 10 ORDER BY name DESC, n LIMIT 2',
    'WITH two AS (SELECT 2 AS n) DELETE FROM tags WHERE n IN two LIMIT 5',
    'UPDATE jobs SET rank = tags.n FROM tags WHERE tags.n = jobs.id + 10 ORDER BY tags.n DESC LIMIT 1',
    'DELETE FROM ranks ORDER BY rank LIMIT 2',
  ],
  counters: [
    "UPDATE sqlite_sequence SET seq = 100 WHERE name = 'jobs'",
    'INSERT INTO jobs (rank) VALUES (0)',
    'INSERT INTO log SELECT max(id) FROM jobs',
    'DELETE FROM jobs',
    "DELETE FROM sqlite_sequence WHERE name = 'jobs'",
    'INSERT INTO jobs (rank) VALUES (2)',
  ],
  temp: [
    'DROP TABLE IF EXISTS temp.top',
    'CREATE TEMP TABLE top AS SELECT id, rank FROM jobs WHERE rank > 4',
    'CREATE INDEX by_rank ON top (rank)',
    'INSERT INTO top VALUES (2, 0)',
    "SELECT 'seen:' || count(*) AS v FROM top",
    'UPDATE jobs SET rank = -rank WHERE id IN (SELECT id FROM top)',
    'DROP TABLE top',
    'CREATE TEMPORARY VIEW lowest AS SELECT min(rank) AS rank FROM jobs',
    'CREATE TEMP TRIGGER noted AFTER DELETE ON jobs BEGIN INSERT INTO log SELECT rank FROM lowest; END',
    'DELETE FROM jobs ORDER BY rank LIMIT 1',
  ],
};

/** These entry points send each statement as a transaction of its own, before they know the next. */
const STATEMENT_BY_STATEMENT =
  /^(\w+|Hrana over \w+:) execute$(?<!^rqlite execute)|^kysely connection$|^sqlite3 statements$/;

const HAS_REFERENCE =
  spawnSync('sqlite3', [':memory:', `${SETUP} DELETE FROM log LIMIT 1`]).status === 0;

let node: RunningNode;
let target: Target;

beforeAll(async () => {
  node = await startNode({ storage: 'memory', log: 'silent', listen: '127.0.0.1:0' });
  target = { url: node.url, embedded: node.client, remote: connect(node.url) };
});

afterAll(async () => {
  await target.remote.close();
  await node.shutdown();
});

function reset(setup: string): Promise<unknown> {
  const drops = ['VIEW ranks', 'TABLE jobs', 'TABLE tags', 'TABLE log'];
  return node.client.batch(
    drops.map((one) => `DROP ${one.replace(' ', ' IF EXISTS ')};`).join('') + setup,
  );
}

describe.skipIf(!HAS_REFERENCE).each(Object.entries(FORMS))('%s', (form, statements) => {
  let lines: string[];
  beforeAll(() => {
    const input = `${SETUP}${statements.join(';\n')};\n${CONTENT};`;
    lines = execFileSync('sqlite3', ['-bail'], { input, encoding: 'utf8' }).trim().split('\n');
  });

  test.each(ENTRY_POINTS)('$name', async (entry) => {
    await reset(entry.needsEmptyDatabase ? '' : SETUP);
    const responses = await entry
      .run(target, statements, SETUP)
      .catch((error) => ({ error: String(error) }));
    const text = JSON.stringify(responses, (_, value) => (typeof value === 'bigint' ? '' : value));
    if (form === 'temp' && STATEMENT_BY_STATEMENT.test(entry.name)) {
      expect(text).toContain('a TEMP object lasts until');
      return;
    }
    expect(text).not.toMatch(/"error":["{]/);
    const content = await node.client.queryColumn(CONTENT);
    expect(content).toEqual(lines.filter((line) => !line.startsWith('seen:')));
    if (entry.returnsNoRows) return;
    expect(text.match(/seen:\d+/g) ?? []).toEqual(lines.filter((line) => line.startsWith('seen:')));
  });
});

test('parameters bind in every clause, and Hrana describes them', async () => {
  await reset(SETUP);
  const sql =
    'UPDATE tags SET n = n + ? WHERE name < ? RETURNING n * ? ORDER BY n % ? LIMIT ? OFFSET ?';
  const { rows } = await target.remote.execute(sql, [10, 'c', 100, 2, 1, 0]);
  expect(rows).toEqual([{ 'n * ?': 1200 }]);
  const body = JSON.stringify({ requests: [{ type: 'describe', sql }] });
  const response = await fetch(`${node.url}/v3/pipeline`, { method: 'POST', body });
  expect(await response.json()).toMatchObject({
    results: [
      {
        response: {
          result: { params: { length: 6 }, cols: [{ name: 'n * ?' }], is_readonly: false },
        },
      },
    ],
  });
  await expect(target.remote.query('DELETE FROM tags LIMIT 1')).rejects.toMatchObject({
    code: 'SQL_READ_ONLY',
  });
});

test('the TEMP objects of an interactive transaction follow its savepoints and end with it', async () => {
  await reset(SETUP);
  for (const end of ['rollback', 'commit', 'commit'] as const) {
    const tx = await target.remote.begin();
    await tx.execute('CREATE TEMP TABLE drawn AS SELECT random() AS n');
    await tx.execute('SAVEPOINT s');
    await tx.execute('CREATE TEMP TABLE log (other)');
    await tx.execute('ROLLBACK TO s');
    await tx.execute('INSERT INTO log (what) SELECT n FROM drawn RETURNING *');
    await tx.query('SELECT rootpage FROM sqlite_temp_schema');
    await tx[end]();
  }
  expect(await node.client.queryValue('SELECT count(*) FROM log')).toBe(2);
});

test('a long write can use a TEMP table that exceeds the page cache', async () => {
  await reset(SETUP);
  const script = `CREATE TEMP TABLE many AS WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 300000)
      SELECT i, zeroblob(100) FROM n;
    DELETE FROM many ORDER BY i DESC LIMIT 10;
    INSERT INTO log SELECT max(i) FROM many`;
  await target.remote.batch(script, { slow: true });
  expect(await node.client.queryColumn('SELECT * FROM log')).toEqual([299_990]);
  expect(node.service.log!({ from: 1, limit: 10_000 }).entries.at(-1)).toMatchObject({
    commands: [{ long: true }],
  });
});

test('an import does not report its TEMP tables', async () => {
  await reset('');
  const script =
    'CREATE TEMP TABLE a (x); INSERT INTO a VALUES (1); CREATE TABLE log AS SELECT * FROM a;';
  const { tables } = await node.client.import(new TextEncoder().encode(script), {
    format: 'sql',
    only: ['log'],
  });
  expect(tables.map(({ name }) => name)).toEqual(['log']);
  expect(await node.client.query('SELECT * FROM log')).toEqual([{ x: 1 }]);
});
