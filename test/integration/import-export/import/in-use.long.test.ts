/** Imports into a database that is in use, and interrupted imports. */
import { describe, expect, onTestFinished, test } from 'vitest';
import type { ImportOptions } from '../../../../src/exports/index.ts';
import { startNode } from '../../../../src/runtime/node/start-node.ts';
import { NO_SQLITE, nodeWith, numbers } from '../../../support/exports.ts';
import {
  atShare,
  bigDump,
  breakOff,
  bytes,
  bytesWith,
  names,
  refusal,
  values,
} from '../../../support/imports.ts';

const LIVE = `CREATE TABLE users (id INTEGER PRIMARY KEY AUTOINCREMENT, name UNIQUE); INSERT INTO users VALUES (1, 'ada');
  CREATE TABLE posts (author REFERENCES users ON DELETE CASCADE); INSERT INTO posts VALUES (1);`;
const OWN = ['posts', 'quorlite_migrations', 'users'];
const BIG = bigDump(45_000);

describe.skipIf(NO_SQLITE)('existing tables', () => {
  const other = (id: number): Uint8Array =>
    bytesWith(`CREATE TABLE tags (user REFERENCES users); CREATE TABLE Users (name, id INTEGER PRIMARY KEY AUTOINCREMENT);
      INSERT INTO users VALUES ('bob', ${id}), ('gone', 50); DELETE FROM users WHERE id = 50; INSERT INTO tags VALUES (${id});`);

  test('cause a conflict, unless the import selects other tables', async () => {
    const { db } = await nodeWith(LIVE);
    expect(await refusal(db.import(other(1)))).toContain(
      'CONFLICT the database already has table users',
    );
    expect(await refusal(db.import(bytes('DROP TABLE posts')))).toContain('CONFLICT');
    expect(await refusal(db.import(other(1), { only: ['tag'] }))).toContain('did you mean tags');
    await db.import(other(1), { only: ['tags'] });
    expect(
      await values(db, 'SELECT users.name, seq FROM tags JOIN users ON id = user, sqlite_sequence'),
    ).toEqual(['ada', 1]);
  });

  test('are appended to atomically, by column name', async () => {
    const { db } = await nodeWith(LIVE);
    expect(await refusal(db.import(other(1), { existing: 'append' }))).toContain(
      'input, row 1: table Users: UNIQUE',
    );
    expect(await refusal(db.import(bytes('INSERT INTO posts VALUES (1), (3)')))).toContain(
      'posts → users',
    );
    expect(await names(db)).toEqual(OWN);
    const { tables } = await db.import(other(2), { existing: 'append' });
    expect(tables[1]).toEqual({ name: 'Users', action: 'append', rows: 1, loaded: 1 });
    await db.import(bytes('name\r\neve\r\n'), { table: 'users' });
    expect(await values(db, 'SELECT * FROM users ORDER BY id')).toEqual([
      1,
      'ada',
      2,
      'bob',
      51,
      'eve',
    ]);
    expect(await refusal(db.execute('INSERT INTO posts VALUES (3)'))).toContain('FOREIGN KEY');
  });

  test('are replaced, while rows that refer to them remain and must stay valid', async () => {
    const { db } = await nodeWith(LIVE);
    expect(await refusal(db.import(other(2), { existing: 'replace' }))).toContain(
      'posts(author) = 1 refers to no row',
    );
    await db.settings.set({ changeMs: 60_000 });
    const live = db
      .live('SELECT name FROM posts JOIN users ON id = author')
      [Symbol.asyncIterator]();
    expect([...(await live.next()).value]).toEqual([{ name: 'ada' }]);
    await db.import(other(1), { existing: 'replace' });
    expect([...(await live.next()).value]).toEqual([{ name: 'bob' }]);
    await live.return!();
    for await (const { changes } of db.changes({ after: 0 })) {
      expect(changes.map(({ op, table }) => `${op} ${table}`)).toEqual([
        'drop users',
        'create tags',
        'reset tags',
        'create Users',
        'reset Users',
      ]);
      break;
    }
  });

  test('are deleted in batches, however large', async () => {
    const schema =
      'CREATE TABLE k (a, b, c, PRIMARY KEY (a, b)) WITHOUT ROWID; CREATE VIRTUAL TABLE f USING fts5(a);';
    const { db } = await nodeWith();
    await db.import(
      bytesWith(
        `${schema} ${numbers(25_000)} INSERT INTO k SELECT i / 3, i, zeroblob(600) FROM n; INSERT INTO f VALUES ('old');`,
      ),
    );
    await db.settings.set({ softMemoryBytes: 2 ** 24, hardMemoryBytes: 40 * 2 ** 20 });
    const { notes, index } = await db.import(bytesWith(schema), { existing: 'replace' });
    expect(notes).toEqual([]);
    expect((await db.queryRaw('SELECT 1')).index - index!).toBeGreaterThan(5);
    expect(
      await values(
        db,
        'SELECT a FROM k UNION ALL SELECT a FROM f UNION ALL SELECT * FROM pragma_integrity_check',
      ),
    ).toEqual(['ok']);
  });
});

describe('an interrupted import', () => {
  test('is invisible, blocks nothing, and can be resumed', async () => {
    const { db } = await nodeWith(LIVE);
    await breakOff(db, BIG, 0.8);
    expect(await refusal(db.query('SELECT * FROM big'))).toContain('no such table');
    expect(await refusal(db.execute('DELETE FROM quorlite_import_big'))).toContain(
      'SQL_NOT_ALLOWED',
    );
    await db.batch('PRAGMA foreign_keys = OFF; DROP TABLE posts; ANALYZE');
    await db.execute('VACUUM', [], { slow: true });
    const { resumedRows, tables } = await db.import(BIG);
    expect(resumedRows).toBeGreaterThanOrEqual(36_000);
    expect(tables).toEqual([{ name: 'big', action: 'create', rows: 45_000, loaded: 45_000 }]);
    expect(
      await values(
        db,
        'SELECT * FROM pragma_integrity_check UNION ALL SELECT max(seq) FROM sqlite_sequence',
      ),
    ).toEqual(['ok', 45_000]);
  });

  test('cannot be resumed with different input or options', async () => {
    const { db, ok } = await nodeWith(LIVE);
    await breakOff(db, BIG, 0.1, { name: 'big.sql' });
    expect(await refusal(db.import(bigDump(3)))).toMatch(/^CONFLICT .* unfinished: big.sql/);
    expect(await refusal(db.import(BIG, { skip: ['big'] }))).toContain(
      'different content or options',
    );
    await db.execute('CREATE TABLE big (id, v)');
    expect(await refusal(db.import(BIG, { existing: 'append' }))).toContain('was started with');
    await db.execute('DROP TABLE big');
    await breakOff(db, bigDump(9000), 0.1, { restart: true });
    expect(await ok('import', '--discard')).toContain('discarded the');
    expect(await names(db)).toEqual(OWN);
  });

  test('appends nothing twice if it was interrupted while publishing', async () => {
    const { db } = await nodeWith(LIVE);
    const input = bytes('INSERT INTO posts VALUES (1)');
    const stop = new AbortController();
    const call = db.import(input, {
      signal: stop.signal,
      onProgress: ({ phase }) => phase === 'publishing' && queueMicrotask(() => stop.abort()),
    });
    await expect(call).rejects.toMatchObject({ outcome: 'unknown' });
    await db.import(input);
    expect(await values(db, 'SELECT * FROM posts')).toEqual([1, 1]);
  });

  test('resumes after maxPageCount is raised', async () => {
    const { db } = await nodeWith();
    await db.settings.set({ maxPageCount: 300 });
    expect(await refusal(db.import(BIG))).toMatch(/maximum size.*maxPageCount.*to resume/);
    await db.settings.set({ maxPageCount: 3000 });
    expect((await db.import(BIG)).resumedRows).toBeGreaterThan(0);
  });
});

test('an import fails if a concurrent write takes its table name', async () => {
  const { db } = await nodeWith();
  const call = db.import(
    BIG,
    atShare(0.1, () => void db.execute('CREATE TABLE big (mine)')),
  );
  expect(await refusal(call)).toContain('table big was taken during the import');
  expect(await values(db, 'SELECT count(mine) FROM big')).toEqual([0]);
});

test('a file that changes while it is read is rejected', async () => {
  const { db } = await nodeWith();
  const input = bytes('CREATE TABLE t (a); INSERT INTO t VALUES (1)');
  expect(
    await refusal(db.import(input, { onPlan: () => void input[input.length - 2]!++ })),
  ).toContain('changed while it was being read');
  expect(await names(db)).toEqual([]);
});

describe('a write just before the import publishes', () => {
  const PRODUCTS = 'CREATE TABLE products (id INTEGER PRIMARY KEY);';
  const SHOP = `${PRODUCTS} CREATE TABLE orders (product REFERENCES Products); INSERT INTO products VALUES (1), (2)`;
  const PARENT = `${PRODUCTS} INSERT INTO products VALUES (1);`;
  const CHILD = 'CREATE TABLE stock (product REFERENCES products); INSERT INTO stock VALUES (2);';

  test.each([
    ['INSERT INTO orders VALUES (2)', PARENT, false, false],
    [
      'CREATE TABLE late (p REFERENCES products); INSERT INTO late VALUES (2)',
      PARENT,
      false,
      false,
    ],
    ['DELETE FROM products WHERE id = 2', CHILD, false, false],
    ['INSERT INTO orders VALUES (1)', PARENT, false, true],
    ['INSERT INTO orders VALUES (2)', PARENT, true, true],
  ])('%s, beside %s, with allowDangling: %s', async (sql, input, allowDangling, succeeds) => {
    const { db } = await nodeWith(SHOP);
    let write: Promise<unknown> | undefined;
    const imported = db.import(bytes(input), {
      existing: 'replace',
      allowDangling,
      onProgress({ phase }) {
        if (phase === 'publishing') write = db.batch(sql);
      },
    });
    if (succeeds) await imported;
    else
      await expect(imported).rejects.toMatchObject({
        code: 'SQL_CONSTRAINT',
        outcome: 'not-applied',
      });
    await write;
    expect(await db.query('PRAGMA foreign_key_check')).toHaveLength(allowDangling ? 1 : 0);
  });
});

describe('a CSV or JSON file that replaces a table', () => {
  const SCHEMA = `CREATE TABLE users (id INTEGER PRIMARY KEY AUTOINCREMENT, email TEXT NOT NULL UNIQUE,
      role TEXT DEFAULT 'guest', size INTEGER AS (length(email))) STRICT;
    CREATE INDEX by_role ON users (role);
    CREATE TABLE posts (author REFERENCES users ON DELETE CASCADE);
    CREATE VIEW emails AS SELECT id, email FROM users;
    CREATE VIRTUAL TABLE external USING fts5 (email, content=emails, content_rowid=id);
    CREATE VIRTUAL TABLE filled USING fts5 (email);
    CREATE TRIGGER added AFTER INSERT ON users BEGIN INSERT INTO filled (rowid, email) VALUES (new.id, new.email); END;
    CREATE TRIGGER removed AFTER DELETE ON users BEGIN DELETE FROM filled WHERE rowid = old.id; END;
    INSERT INTO users (id, email) VALUES (1, 'ada'), (9, 'eve'); INSERT INTO posts VALUES (1);
    INSERT INTO external (external) VALUES ('rebuild')`;
  const OPTIONS = { table: 'Users', existing: 'replace' } as const;
  const DEFINITIONS = 'SELECT sql FROM sqlite_schema ORDER BY name';

  test('keeps its definition, its children and its search indexes', async () => {
    const { db } = await nodeWith(SCHEMA);
    const before = await values(db, DEFINITIONS);
    for (const [input, email] of [
      ['id,email\n1,bob\n', 'bob'],
      ['[{"id": 1, "email": "joe"}]', 'joe'],
    ] as const) {
      const { tables } = await db.import(bytes(input), { ...OPTIONS, types: 'email=TEXT' });
      expect(tables).toEqual([{ name: 'Users', action: 'replace', rows: 1, loaded: 1 }]);
      expect(await values(db, 'SELECT * FROM users, posts')).toEqual([1, email, 'guest', 3, 1]);
      for (const index of ['external', 'filled']) {
        expect(await values(db, `SELECT rowid FROM ${index}('${email}')`)).toEqual([1]);
        expect(await values(db, `SELECT rowid FROM ${index}('ada OR eve')`)).toEqual([]);
      }
    }
    expect(await values(db, DEFINITIONS)).toEqual(before);
    expect(await values(db, 'SELECT seq FROM sqlite_sequence')).toEqual([9]);
    expect(await refusal(db.execute('INSERT INTO posts VALUES (5)'))).toContain('FOREIGN KEY');
  });

  test('leaves the old rows if it fails', async () => {
    const { db } = await nodeWith(SCHEMA);
    const failure = (input: string, options?: ImportOptions) =>
      refusal(db.import(bytes(input), { format: 'csv', ...OPTIONS, ...options }));
    expect(await failure('id,email\n1,a\n2,a\n')).toMatch(/input:3: .*UNIQUE/);
    expect(await failure('id,email\n2,a\n')).toMatch(/posts → users .*`allowDangling`/);
    expect(await failure('email\na\n')).toContain('rows of posts refer to Users(id)');
    expect(await failure('id,email\n,eve\n,ada\n')).toContain('its value in some row');
    expect(await failure('id,email,age\n1,a,3\n')).toMatch(/"age".*drop the table first/);
    expect(await failure('id,email\n1,a\n', { types: 'id=TEXT' })).toContain('is not TEXT');
    await db.execute(
      'CREATE TRIGGER purge BEFORE DELETE ON users BEGIN DELETE FROM posts WHERE author = old.id; END',
    );
    expect(await failure('id,email\n1,a\n')).toContain('purge, which deletes rows of posts');
    expect(await values(db, 'SELECT email FROM users, posts ORDER BY id')).toEqual(['ada', 'eve']);
  });

  test('leaves orphans only with allowDangling, and ignores those of other tables', async () => {
    const { db } = await nodeWith(`${SCHEMA}; CREATE TABLE other (v)`);
    const { tables } = await db.import(bytes('id,email\n'), { ...OPTIONS, allowDangling: true });
    expect(tables).toEqual([{ name: 'Users', action: 'replace', rows: 0, loaded: 0 }]);
    expect(await values(db, 'SELECT email FROM users UNION ALL SELECT * FROM posts')).toEqual([1]);
    await db.import(bytes('[{"v": 7}]'), { ...OPTIONS, table: 'other' });
    expect(await values(db, 'SELECT v FROM other')).toEqual([7]);
  });

  test('does not store a number with separators as text', async () => {
    const { db } = await nodeWith('CREATE TABLE users (id, price REAL)');
    const input = bytes('id,price\n1,"1,234.75"\n');
    expect(await refusal(db.import(input, OPTIONS))).toMatch(/input:2: .*ambiguous.*`decimal/);
    await db.import(input, { ...OPTIONS, decimal: '.' });
    expect(await values(db, 'SELECT price FROM users')).toEqual([1234.75]);
  });

  test('keeps the children at feature level 7 too', async () => {
    const config = { storage: 'memory', listen: false, log: 'silent', featureLevel: 7 } as const;
    const node = await startNode(config);
    onTestFinished(() => node.shutdown());
    const db = node.client;
    await db.batch(SCHEMA);
    expect(await refusal(db.import(bytes('id,email\n2,a\n'), OPTIONS))).toContain('posts → users');
    await db.import(bytes('id,email\n1,bob\n'), OPTIONS);
    expect(await values(db, 'SELECT email, author FROM users, posts')).toEqual(['bob', 1]);
  });

  test('is refused in a protected database', async () => {
    const { db } = await nodeWith(SCHEMA);
    await db.databases.protect('main');
    expect(await refusal(db.import(bytes('id,email\n1,a\n'), OPTIONS))).toContain('protected');
  });
});
