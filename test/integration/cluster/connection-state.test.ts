/** Scripts and sessions that an entry point splits into several commands: table rebuilds, foreign keys and counters. */
import { once } from 'node:events';
import { Kysely, sql } from 'kysely';
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { WebSocket } from 'ws';
import { QuorliteDialect } from '../../../src/features/compat/adapters/kysely/dialect.ts';
import { startNode } from '../../../src/runtime/node/start-node.ts';
import type { RunningNode } from '../../../src/runtime/servers/running-node.ts';
import { runHere } from '../../support/cli.ts';

// biome-ignore lint/suspicious/noExplicitAny: the tests inspect the responses
type Json = any;

let node: RunningNode;

beforeAll(async () => {
  node = await startNode({ storage: 'memory', listen: '127.0.0.1:0', log: 'silent' });
  await node.client.ready();
});
afterAll(() => node.shutdown());
beforeEach(async () => {
  const tables = await node.client.queryColumn(
    "SELECT name FROM sqlite_schema WHERE type = 'table'",
  );
  await node.client.batch(`
    PRAGMA foreign_keys = OFF; ${tables.map((name) => `DROP TABLE ${name};`).join('')}
    CREATE TABLE log (a, b);
    CREATE TABLE p (id INTEGER PRIMARY KEY, name);
    CREATE TABLE c (p REFERENCES p ON DELETE CASCADE);
    INSERT INTO p VALUES (1, 'a'), (2, 'b');
    INSERT INTO c VALUES (1), (2)`);
});

const [OFF, ON, DROP] = ['PRAGMA foreign_keys = OFF', 'PRAGMA foreign_keys = ON', 'DROP TABLE p'];

function rebuild(copy: string, rows: string = 'true'): string[] {
  return [
    `CREATE TABLE ${copy} (id INTEGER PRIMARY KEY, name TEXT NOT NULL)`,
    `INSERT INTO ${copy} SELECT * FROM p WHERE ${rows}`,
    DROP,
    `ALTER TABLE ${copy} RENAME TO p`,
  ];
}

const children = () => node.client.queryColumn('SELECT p FROM c');
const logged = async () => (await node.client.queryRaw('SELECT * FROM log')).rows;
const isRebuilt = async () =>
  (await node.client.queryValue(`SELECT max("notnull") FROM pragma_table_info('p')`)) === 1;

async function post(path: string, body: unknown): Promise<Json> {
  const headers = { 'content-type': 'application/json' };
  return (
    await fetch(node.url + path, { method: 'POST', headers, body: JSON.stringify(body) })
  ).json();
}

function execute(text: string): object {
  return { type: 'execute', stmt: { sql: text } };
}

/** Sends one request on a new stream, and closes the stream. */
async function alone(request: object): Promise<Json> {
  return (await post('/v3/pipeline', { requests: [request, { type: 'close' }] })).results[0];
}

function httpStream(): (text: string) => Promise<Json> {
  let baton: string | null = null;
  onTestFinished(() => post('/v3/pipeline', { baton, requests: [{ type: 'close' }] }));
  return async (text) => {
    const answer = await post('/v3/pipeline', { baton, requests: [execute(text)] });
    baton = answer.baton;
    return answer.results[0];
  };
}

async function socketStream(): Promise<(text: string) => Promise<Json>> {
  const socket = new WebSocket(node.url.replace('http', 'ws'), ['hrana3']);
  onTestFinished(() => socket.terminate());
  await once(socket, 'open');
  async function ask(message: object): Promise<Json> {
    socket.send(JSON.stringify(message));
    return JSON.parse(String((await once(socket, 'message'))[0]));
  }
  const request = (fields: object) =>
    ask({ type: 'request', request_id: 1, request: { stream_id: 1, ...fields } });
  await ask({ type: 'hello', jwt: null });
  await request({ type: 'open_stream' });
  return (text) => request(execute(text));
}

/** Runs statements up to the first error, and returns that error. */
async function inOrder(
  run: (text: string) => Promise<Json>,
  texts: readonly string[],
): Promise<Json> {
  for (const text of texts) {
    const { error } = await run(text);
    if (error) return error;
  }
  return undefined;
}

function kysely(): Kysely<unknown> {
  return new Kysely({ dialect: new QuorliteDialect(node.client) });
}

function shell(script: string) {
  return runHere(['sql', node.url, '--format', 'csv', '-c', script]);
}

/** Runs statements, and resolves to whether all of them succeeded. */
type Run = (texts: readonly string[]) => Promise<boolean>;

const SCRIPTS: readonly (readonly [string, Run])[] = [
  ['the shell', async (texts) => (await shell(texts.join(';\n'))).code === 0],
  [
    'a Hrana sequence',
    async (texts) => !(await alone({ type: 'sequence', sql: texts.join(';') })).error,
  ],
  [
    'a Hrana batch',
    async (texts) => {
      const steps = texts.map((text) => ({ stmt: { sql: text } }));
      const { response } = await alone({ type: 'batch', batch: { steps } });
      return response.result.step_errors.every((error: unknown) => error === null);
    },
  ],
  [
    'an rqlite request',
    async (texts) => {
      // Each failure splits the request into more commands. Within a rebuild, it would undo that.
      const continues = (text: string) => /^(CREATE TABLE|INSERT INTO) next|^DROP/.test(text);
      const list = texts.flatMap((text) => (continues(text) ? [text] : [text, 'SELECT missing']));
      const { results } = await post('/db/execute', list);
      return list.every((text, i) => text === 'SELECT missing' || !results[i].error);
    },
  ],
];

const SESSIONS: readonly (readonly [string, Run])[] = [
  ['a Hrana stream over HTTP', async (texts) => !(await inOrder(httpStream(), texts))],
  ['a Hrana stream over WebSocket', async (texts) => !(await inOrder(await socketStream(), texts))],
  [
    'a Kysely connection',
    (texts) =>
      kysely()
        .connection()
        .execute(async (db) => {
          for (const text of texts) await sql.raw(text).execute(db);
        })
        .then(
          () => true,
          () => false,
        ),
  ],
];

describe.each(SCRIPTS)('%s', (_, run) => {
  test('a table rebuild preserves child rows', async () => {
    expect(await run(rebuild('next'))).toBe(true);
    expect([await isRebuilt(), await children()]).toEqual([true, [1, 2]]);
  });

  test('a rebuild that loses a parent leaves the table as it was', async () => {
    expect(await run(rebuild('next', 'id = 1'))).toBe(false);
    expect([await isRebuilt(), await children()]).toEqual([false, [1, 2]]);
  });

  const swap = rebuild('next').map((text) => text.replace(/\bp\b/, 'items'));
  const ITEMS = 'CREATE TABLE items (id INTEGER PRIMARY KEY, name)';

  test('a rebuild whose copy fails leaves nothing', async () => {
    await node.client.batch(`${ITEMS}; INSERT INTO items VALUES (1, NULL)`);
    expect(await run(swap)).toBe(false);
    expect(await node.client.queryColumn('SELECT id FROM items')).toEqual([1]);
    await expect(node.client.query('SELECT * FROM next')).rejects.toThrow('no such table');
  });

  test('a rebuild beside a writer succeeds and keeps its rows', async () => {
    await node.client.execute(ITEMS);
    let [isRunning, written] = [true, 0];
    async function write(): Promise<void> {
      for (; isRunning; written++)
        await node.client.execute("INSERT INTO items (name) VALUES ('x')");
    }
    const writing = write();
    const results = [await run(swap), await run(swap), await run(swap)];
    isRunning = false;
    await writing;
    expect(results).toEqual([true, true, true]);
    expect(await node.client.queryValue('SELECT count(*) FROM items')).toBe(written);
  });

  test('a DROP TABLE without a rename cascades', async () => {
    expect(await run([DROP, 'INSERT INTO log SELECT count(*), 0 FROM c'])).toBe(true);
    expect(await logged()).toEqual([[0, 0]]);
  });
});

describe.each([...SCRIPTS, ...SESSIONS])('%s', (_, run) => {
  test('last_insert_rowid() and changes() carry over to later statements', async () => {
    const record = 'INSERT INTO log VALUES (last_insert_rowid(), changes())';
    const texts = [
      'INSERT INTO p (id) VALUES (40), (-9007199254740993)',
      'CREATE TABLE other (a)',
      'WITH one AS (SELECT 1) SELECT * FROM one',
      record,
      "UPDATE p SET name = 'x'",
      record,
      'DELETE FROM p WHERE false',
      'INSERT INTO log VALUES (LAST_INSERT_ROWID ( ), changes()), (last_insert_rowid(), 7)',
    ];
    expect(await run(texts)).toBe(true);
    expect(await logged()).toEqual([
      [-9007199254740993n, 2],
      [1, 4],
      [2, 0],
      [3, 7],
    ]);
  });

  test('changes() is 0 after a write that has changed nothing', async () => {
    const texts = ['DELETE FROM p WHERE false', 'INSERT INTO log VALUES (1, changes())'];
    expect(await run(texts)).toBe(true);
    expect(await logged()).toEqual([[1, 0]]);
  });
});

describe.each(SESSIONS)('%s', (_, run) => {
  test('foreign_keys = OFF lasts until it is turned on, and affects only its session', async () => {
    const replace = "REPLACE INTO p VALUES (1, 'new')";
    expect(await run([OFF, replace, ...rebuild('new_p')])).toBe(true);
    expect([await isRebuilt(), await children()]).toEqual([true, [1, 2]]);
    expect(await run([OFF, 'DELETE FROM p'])).toBe(false);
    expect(await run([replace])).toBe(true);
    expect(await run([OFF, ON, 'DELETE FROM p WHERE id = 2'])).toBe(true);
    expect(await children()).toEqual([]);
  });
});

describe('Hrana', () => {
  const firstValue = ({ response }: Json): string => response.result.rows[0][0].value;

  test.each([httpStream, socketStream])('%o refuses a partial total_changes()', async (open) => {
    const stream = await open();
    const [insert, total] = ['INSERT INTO log VALUES (1, 1)', 'SELECT total_changes()'];
    await inOrder(stream, ['BEGIN', insert]);
    expect(firstValue(await stream(total))).toBe('1');
    await inOrder(stream, ['COMMIT', 'BEGIN', insert]);
    expect(await stream(total)).toMatchObject({
      error: { message: expect.stringContaining('earlier calls') },
    });
    await inOrder(stream, ['ROLLBACK']);
  });

  test.each([httpStream, socketStream])('%o reads its state back', async (open) => {
    const stream = await open();
    await inOrder(stream, ['INSERT INTO p (id) VALUES (40)']);
    expect(firstValue(await stream('SELECT last_insert_rowid()'))).toBe('40');
    await inOrder(stream, [OFF, 'BEGIN']);
    expect(firstValue(await stream('PRAGMA foreign_keys'))).toBe('0');
    expect(firstValue(await alone(execute('PRAGMA foreign_keys')))).toBe('1');
    expect(firstValue(await stream('SELECT last_insert_rowid()'))).toBe('40');
    expect(await inOrder(stream, ['INSERT INTO p (id) VALUES (50)', 'COMMIT'])).toBeUndefined();
    expect(firstValue(await stream('SELECT last_insert_rowid()'))).toBe('50');
    expect(await alone(execute('SELECT last_insert_rowid()'))).toMatchObject({
      error: { message: expect.stringContaining('earlier call') },
    });
  });

  test('a rebuild in a transaction preserves child rows without a PRAGMA', async () => {
    expect(await inOrder(httpStream(), ['BEGIN', ...rebuild('next'), 'COMMIT'])).toBeUndefined();
    expect([await isRebuilt(), await children()]).toEqual([true, [1, 2]]);
  });

  test('defer_foreign_keys applies to the next transaction only', async () => {
    const stream = httpStream();
    const childFirst = (id: number) => [
      'BEGIN',
      `INSERT INTO c VALUES (${id})`,
      `INSERT INTO p (id) VALUES (${id})`,
      'COMMIT',
    ];
    expect(
      await inOrder(stream, ['PRAGMA defer_foreign_keys = ON', ...childFirst(3)]),
    ).toBeUndefined();
    expect(await inOrder(stream, childFirst(4))).toMatchObject({ code: 'SQLITE_CONSTRAINT' });
  });

  const separately = (...texts: string[]) => inOrder((text) => alone(execute(text)), texts);

  test.each(['new_p', '__new_p', 'p__temp_alter'])(
    'a tool that opens a stream for each statement rebuilds through %s',
    async (copy) => {
      const texts = ['PRAGMA defer_foreign_keys = ON', OFF, ...rebuild(copy), ON];
      expect(await separately(...texts)).toBeUndefined();
      expect([await isRebuilt(), await children()]).toEqual([true, [1, 2]]);
    },
  );

  test.each([
    ['next', 'true', 'SQLITE_AUTH'],
    ['new_p', 'id = 1', 'SQLITE_CONSTRAINT'],
  ])(
    'a stream-per-statement rebuild through %s with the rows %s is rejected',
    async (copy, rows, code) => {
      const error = await separately(OFF, ...rebuild(copy, rows));
      expect(error).toMatchObject({ code, message: expect.stringContaining('in one transaction') });
      expect([await isRebuilt(), await children()]).toEqual([false, [1, 2]]);
    },
  );

  test('a lone DROP TABLE cascades beside a similar table', async () => {
    const others = [
      'CREATE TABLE tags (id INTEGER PRIMARY KEY, name)',
      "INSERT INTO tags VALUES (1, 'x'), (2, 'y')",
    ];
    expect(await separately(OFF, ...others, DROP)).toBeUndefined();
    expect(await children()).toEqual([]);
  });

  test('a script that commits between drop and rename is refused', async () => {
    const script = rebuild('next').toSpliced(3, 0, 'BEGIN').concat('COMMIT').join(';');
    expect((await alone({ type: 'sequence', sql: script })).error.code).toBe('SQLITE_CONSTRAINT');
    expect(await children()).toEqual([1, 2]);
  });
});

describe('a rebuild in separate Hrana requests', () => {
  const [create, copy, , rename] = rebuild('new_p') as [string, string, string, string];
  const send = (...texts: string[]) => inOrder((text) => alone(execute(text)), texts);
  const EDIT = "UPDATE p SET name = 'z'";

  test('needs the rename with the drop of a parent table, also in a transaction', async () => {
    await send(create, copy);
    const refusal = { message: expect.stringContaining('rows of c') };
    expect(await inOrder(httpStream(), ['BEGIN', DROP, 'COMMIT'])).toMatchObject(refusal);
    expect(await inOrder(httpStream(), ['BEGIN', DROP, rename, 'COMMIT'])).toBeUndefined();
    expect([await isRebuilt(), await children()]).toEqual([true, [1, 2]]);
  });

  test.each<[string, () => Promise<unknown>]>([
    ['the embedded client', () => node.client.execute(EDIT)],
    ['Hrana', () => send(EDIT)],
    ['a transaction', () => inOrder(httpStream(), ['BEGIN', `${EDIT} WHERE id = 1`, 'COMMIT'])],
  ])('is refused after a write of %s', async (_, write) => {
    await send(create, copy);
    await write();
    const refusal = { message: expect.stringContaining('p has changed since it was copied') };
    expect(await send(DROP)).toMatchObject(refusal);
    expect(await inOrder(httpStream(), ['BEGIN', DROP, rename, 'COMMIT'])).toMatchObject(refusal);
    expect(await node.client.queryValue('SELECT name FROM p WHERE id = 1')).toBe('z');
  });
});

test('a Hrana batch with its own transaction drops nothing after a failed copy', async () => {
  const failing = rebuild('next', 'missing').map((text) => text.replace(/\bp\b/, 'log'));
  const steps = ['BEGIN', ...failing, 'COMMIT'].map((text) => ({ stmt: { sql: text } }));
  await node.client.execute('INSERT INTO log VALUES (1, 2)');
  await alone({ type: 'batch', batch: { steps } });
  expect(await logged()).toEqual([[1, 2]]);
});

describe('the shell', () => {
  test('prints the counters, and passes them into and out of a transaction', async () => {
    const { stdout } = await shell(`
      INSERT INTO p (id) VALUES (40);
      SELECT last_insert_rowid() AS id;
      BEGIN; INSERT INTO log VALUES (last_insert_rowid(), 0); UPDATE p SET name = 'x'; COMMIT;
      SELECT last_insert_rowid() AS id, changes() AS n`);
    expect(stdout.split(/\s+/)).toEqual(['id', '40', 'id,n', '1,3', '']);
    expect(await logged()).toEqual([[40, 0]]);
  });

  test.each([
    ['CREATE TEMP TABLE scratch (v)', 'DROP TABLE scratch'],
    [OFF, 'PRAGMA foreign_keys = ON'],
  ])('runs no dot command before the statements that follow %s', async (start, end) => {
    const insert = (value: number) => `${start}; INSERT INTO log VALUES (${value}, 0);`;
    expect(await shell(`${insert(1)}\n.tables`)).toMatchObject({
      stdout: '',
      stderr: expect.stringContaining('this dot command would run before'),
    });
    expect((await shell(`${insert(2)}\n.mode csv\n${end};\n.tables`)).stdout).toContain('log');
    expect((await shell(`${insert(3)}\n.quit\n${insert(4)}`)).code).toBe(0);
    expect((await logged()).map(([value]) => value)).toEqual([2, 3]);
  });

  test('does not read a file with foreign keys on after they were turned off', async () => {
    const { stderr } = await shell(`${OFF};\n.read changes.sql`);
    expect(stderr).toContain('this dot command would run before');
  });

  test('points at the right place in a transaction that reads the counters', async () => {
    const { stderr } = await shell(
      'DELETE FROM c;\nBEGIN;\nSELECT changes();\nSELECT nope;\nCOMMIT;',
    );
    expect(stderr).toContain('  SELECT nope;\n         ^');
  });

  test('joins a rebuild across transactions, but not across a dot command', async () => {
    const [create, copy, , rename] = rebuild('next');
    expect((await shell(`${create}; ${copy}; ${DROP};\n.tables\n${rename};`)).code).not.toBe(0);
    expect(await isRebuilt()).toBe(false);
    expect((await shell(`BEGIN; ${DROP}; COMMIT; BEGIN; ${rename}; COMMIT;`)).code).toBe(0);
    expect([await isRebuilt(), await children()]).toEqual([true, [1, 2]]);
  });
});

describe('Kysely', () => {
  test('a connection reads its state back, also in a transaction', async () => {
    const read = async (db: Kysely<unknown>) => [
      ...(await sql`PRAGMA foreign_keys`.execute(db)).rows,
      ...(await sql`SELECT last_insert_rowid() AS id`.execute(db)).rows,
    ];
    await kysely()
      .connection()
      .execute(async (db) => {
        await sql.raw(OFF).execute(db);
        await sql`INSERT INTO p (id) VALUES (40)`.execute(db);
        expect(await read(db)).toEqual([{ foreign_keys: 0 }, { id: 40 }]);
        expect(await db.transaction().execute(read)).toEqual([{ foreign_keys: 0 }, { id: 40 }]);
        expect((await sql`PRAGMA foreign_keys`.execute(kysely())).rows).toEqual([
          { foreign_keys: 1 },
        ]);
        await expect(read(kysely())).rejects.toThrow('earlier call');
      });
  });

  test('foreign_keys = OFF outside a connection is refused', async () => {
    await expect(sql.raw(OFF).execute(kysely())).rejects.toMatchObject({ code: 'SQLITE_AUTH' });
  });
});
