/** Moves an application from local D1 and back, with the files and commands of the migration guide. */
import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { promisify } from 'node:util';
import { parse } from 'smol-toml';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { fencedBlocks } from '../../support/doc-blocks.ts';
import { samples, writeFiles } from '../../support/doc-samples.ts';
import { type Miniflare, startMiniflare } from '../../support/miniflare.ts';
import { freePorts } from '../../support/process-cluster.ts';
import { ROOT } from '../../support/source.ts';
import { MISSING_MINIFLARE } from '../miniflare-kit.ts';

const GUIDE = 'docs/migrating-from-d1.md';
const FINAL = 'quorlite.js, with migrations';
const FILES = samples(['wrangler.jsonc', 'quorlite.js', 'entry.js', FINAL], GUIDE);
const ADDED = JSON.parse(FILES['wrangler.jsonc']!.replace(/^\/\/.*/, ''));
const TOKEN = 'the-secret-of-this-test';
const DATE = '2024-09-23';

const APPLICATION = `import { env } from 'cloudflare:workers';
  const insert = env.DB?.prepare('INSERT INTO notes (text) VALUES (?)');
  export default {
    async fetch(request, { DB }, ctx) {
      const sql = await request.text();
      if (request.url.endsWith('/size')) return Response.json((await DB.prepare(sql).run()).meta.size_after);
      if (sql) return Response.json((await Promise.all(sql.split(';').map((one) => DB.prepare(one).raw()))).flat());
      if (request.url.endsWith('/unawaited')) {
        DB.prepare('SELECT 1').first();
        insert.bind('unawaited').run();
      } else if (request.url.endsWith('/abandon')) DB.prepare('DELETE FROM notes WHERE id < 0').run();
      else ctx.waitUntil(insert.bind('later').run().then(() => insert.bind('later').run()));
      return Response.json(null);
    },
    scheduled: (event, { DB }) => DB.prepare('INSERT INTO notes (text) VALUES ("cron")').run(),
    queue: ({ messages }) => env.DB.batch(messages.map(({ body }) => insert.bind(body))),
  };`;

const SCHEMA = `
  CREATE TABLE tags (note REFERENCES notes, tag TEXT, PRIMARY KEY (tag, note)) WITHOUT ROWID;
  CREATE TABLE notes (id INTEGER PRIMARY KEY AUTOINCREMENT, text TEXT, at TEXT, size AS (length(text)));
  CREATE TRIGGER stamp AFTER INSERT ON notes BEGIN UPDATE notes SET at = datetime("now") WHERE id = new.id; END;
  CREATE TABLE "odd values" (v);
  INSERT INTO notes (text) VALUES ('first'), ('deleted');
  DELETE FROM notes WHERE id = 2;
  INSERT INTO tags VALUES (1, 'a'), (1, 'b');
  INSERT INTO "odd values" VALUES (9007199254740993), (1.0), (0.1 + 0.2), (-9e999), (x''), (''), (NULL),
    ('\\n' || char(10, 13) || 'z'), ('BEGIN ' || 'TRANSACTION; COMMIT;');`;

/** Wrangler can neither export the first table nor load the long values from plain SQL. */
const HARD_TO_COPY = `
  CREATE VIRTUAL TABLE Search USING fts5 (text);
  INSERT INTO Search (rowid, text) VALUES (7, 'milk');
  CREATE VIRTUAL TABLE boxes USING rtree (id, low, high);
  INSERT INTO boxes VALUES (3, 0.1, 2);
  CREATE VIRTUAL TABLE note_search USING fts5 (text, content = notes, content_rowid = id);
  INSERT INTO note_search (note_search) VALUES ('rebuild');
  INSERT INTO "odd values" VALUES (randomblob(150001)), (replace(hex(zeroblob(400000)), '00', '€')), ('a' || char(0) || 'z');
  INSERT INTO tags VALUES (1, CAST(x'ff41' AS TEXT));`;

/** The application's database has no `database_id`, so Wrangler finds it by its binding. */
function configuration(app: object): string {
  const d1_databases = [
    { database_name: 'app', ...app },
    { binding: 'NEXT_DB', database_name: 'app-2', database_id: 'two' },
  ];
  return JSON.stringify({ name: 'app', compatibility_date: DATE, d1_databases, ...ADDED });
}

test('both forms of the configuration are the same', () => {
  const { code } = fencedBlocks(GUIDE).find(({ language }) => language === 'toml')!;
  expect(parse(code)).toEqual(ADDED);
});

// Each test continues from the one before.
describe.skipIf(MISSING_MINIFLARE)(`miniflare ${MISSING_MINIFLARE}`, { timeout: 300_000 }, () => {
  let folder = '';
  let port = 0;
  let workerd: Miniflare & {
    getWorker(): Promise<Record<'scheduled' | 'queue', (...args: unknown[]) => Promise<unknown>>>;
  };

  async function shell(script: string): Promise<string> {
    const quorlite = `quorlite() { node ${join(ROOT, 'dist/node/quorlite.js')} "$@"; }`;
    const env = {
      ...process.env,
      PATH: [join(import.meta.dirname, '../node_modules/.bin'), process.env['PATH']].join(
        delimiter,
      ),
      HOME: folder,
      WRANGLER_SEND_METRICS: 'false',
      WRANGLER_HIDE_BANNER: 'true',
      CLOUDFLARE_CF_FETCH_ENABLED: 'false',
      QUORLITE_URL: `http://127.0.0.1:${port}/quorlite`,
      QUORLITE_TOKEN: TOKEN,
    };
    const result = promisify(execFile)('bash', ['-ec', `${quorlite}\n${script}`], {
      cwd: folder,
      env,
    });
    return (await result.catch((error) => Promise.reject(new Error(error + error.stdout)))).stdout;
  }

  /** Runs the guide's shell block that contains `part`, as a local rehearsal. */
  function follow(part: string): Promise<string> {
    const { code } = fencedBlocks(GUIDE).find(
      (one) => one.language === 'sh' && one.code.includes(part),
    )!;
    return shell(code.replace(/npx |^export .*/gm, '').replaceAll('--remote', '--local'));
  }

  async function deploy(): Promise<void> {
    await shell('wrangler deploy --dry-run --outdir out');
    await workerd?.dispose();
    const out = join(folder, 'out');
    const wasm = readdirSync(out).filter((name) => name.endsWith('.wasm'));
    workerd = startMiniflare({
      port,
      compatibilityDate: DATE,
      compatibilityFlags: ['service_binding_extra_handlers'],
      bindings: { QUORLITE_LOG: 'error', QUORLITE_SECRET_API: TOKEN },
      modulesRoot: out,
      modules: [
        { type: 'ESModule', path: join(out, 'entry.js') },
        ...wasm.map((name) => ({ type: 'CompiledWasm', path: join(out, name) })),
      ],
      durableObjects: { QUORLITE: { className: 'Database', useSQLite: true } },
      resourcePersistencePath: join(folder, 'data'),
    });
    await workerd.ready;
  }

  async function call(body: string, path = '/'): Promise<unknown> {
    const response = await fetch(`http://127.0.0.1:${port}${path}`, { method: 'POST', body });
    return response.ok ? response.json() : response.text();
  }

  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), 'quorlite-d1-move-'));
    port = (await freePorts(1))[0]!;
    mkdirSync(join(folder, 'node_modules'));
    symlinkSync(ROOT, join(folder, 'node_modules/quorlite'));
    symlinkSync(
      join(import.meta.dirname, '../node_modules/wrangler'),
      join(folder, 'node_modules/wrangler'),
    );
    writeFiles(folder, {
      ...FILES,
      'wrangler.jsonc': configuration({ binding: 'DB' }),
      'src/index.js': APPLICATION,
      'migrations/0001_notes.sql': SCHEMA,
      'hard.sql': HARD_TO_COPY,
    });
    await Promise.all([shell('wrangler d1 migrations apply app --local'), deploy()]);
    const renamed = configuration({ binding: 'OLD_DB', preview_database_id: 'DB' });
    writeFiles(folder, { 'wrangler.jsonc': renamed });
  });
  afterAll(async () => {
    await workerd?.dispose();
    rmSync(folder, { recursive: true });
  });

  test('the route requires the token', async () => {
    expect((await fetch(`http://127.0.0.1:${port}/quorlite/v1/export`)).status).toBe(401);
  });

  test('two empty databases do not pass the check', async () => {
    await expect(shell('quorlite d1 compare app-2 --local')).rejects.toThrow('app-2 has no tables');
  });

  test("Wrangler's export is imported, and the check finds the value that it has rounded", async () => {
    await shell(`wrangler d1 export app --local --output app.sql
      quorlite import app.sql --dialect d1`);
    await expect(follow('compare app --')).rejects.toThrow(
      /no value\ntable odd values differs in "v", at D1's row rowid = 1\n$/,
    );
  });

  test('the exact export makes the databases equal', async () => {
    await shell('wrangler d1 execute app --local --file hard.sql');
    await follow('exact.sql');
    expect(await follow('compare app --')).toBe('equal: 19 rows in 6 tables\n');
  });

  test('the application runs with the migrations that D1 has applied', async () => {
    await follow('d1-migrations.js');
    writeFiles(folder, { 'quorlite.js': FILES[FINAL]! });
    await deploy();
    expect(await call("SELECT rowid FROM Search('milk')")).toEqual([[7]]);
    expect(await call('SELECT hex(max(tag)) FROM tags')).toEqual([['FF41']]);
  });

  test('a global statement works in concurrent requests, waitUntil, cron and queue handlers', async () => {
    await Promise.all(Array.from({ length: 20 }, (_, i) => call('', i % 2 ? '/' : '/abandon')));
    const worker = await workerd.getWorker();
    await worker.scheduled({ cron: '* * * * *' });
    await worker.queue('jobs', [{ id: 'a', timestamp: new Date(), attempts: 1, body: 'queued' }]);
    await expect
      .poll(() => call("SELECT text || ' ' || count(at) FROM notes WHERE id > 2 GROUP BY text"))
      .toEqual([['cron 1'], ['later 20'], ['queued 1']]);
  });

  test('a write after a pending read runs although the request awaits neither', async () => {
    for (let i = 0; i < 5; i++) await call('', '/unawaited');
    await expect
      .poll(() => call("SELECT count(*) FROM notes WHERE text = 'unawaited'"))
      .toEqual([[5]]);
    await call("DELETE FROM notes WHERE text = 'unawaited'");
  });

  test('meta.size_after has the size of the database, after writes and reads', async () => {
    const afterWrite = await call('CREATE TABLE filler AS SELECT randomblob(1900000)', '/size');
    const [[pages]] = (await call('PRAGMA page_count')) as [[number]];
    expect([afterWrite, await call('SELECT 1', '/size')]).toEqual([pages * 4096, pages * 4096]);
    await call('DROP TABLE filler');
  });

  test('calls that start together keep their order', async () => {
    const calls = [
      'CREATE TABLE steps (n)',
      'WITH one AS (SELECT 1) INSERT INTO steps SELECT * FROM one',
      'INSERT INTO steps VALUES (2)',
      'SELECT n FROM steps',
      'DROP TABLE steps',
    ];
    expect(await call(calls.join(';'))).toEqual([[1], [2]]);
  });

  test('last_insert_rowid() beside a pending insert fails instead of returning an older id', async () => {
    await call('CREATE TABLE steps (n)');
    await call('INSERT INTO steps VALUES (1)');
    expect(await call('INSERT INTO steps VALUES (2); SELECT last_insert_rowid()')).toContain(
      'NOT_SUPPORTED',
    );
    await call('DROP TABLE steps');
  });

  test('a deployment applies a new migration file', async () => {
    const sql =
      'ALTER TABLE notes ADD state TEXT; UPDATE notes SET state = "open"; PRAGMA optimize;';
    writeFiles(folder, { 'migrations/0002_state.sql': sql });
    await follow('d1-migrations.js');
    await deploy();
    expect(await call('SELECT DISTINCT state FROM notes')).toEqual([['open']]);
  });

  test('a script keeps existing tables, and runs foreign key actions', async () => {
    const sql = `\ufeffBEGIN TRANSACTION;
      CREATE TABLE IF NOT EXISTS notes (id);
      CREATE TABLE likes (note REFERENCES notes ON DELETE CASCADE);
      INSERT INTO notes (id, text) VALUES (99, "liked");
      INSERT INTO likes VALUES (99);
      DELETE FROM notes WHERE text = "liked";
      COMMIT;`;
    writeFiles(folder, { 'schema.sql': sql });
    expect(await follow('execute schema.sql')).toMatch(/^ran 7 statements\n.*\b23\b/s);
    expect(await call('SELECT count(*) FROM likes; DROP TABLE likes')).toEqual([[0]]);
  });

  test('the data returns to D1', async () => {
    expect(await follow('export-back')).toContain('equal: 42 rows in 6 tables');
  });
});
