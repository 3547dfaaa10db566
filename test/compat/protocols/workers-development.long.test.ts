/** Follows the development guide for Workers with `wrangler dev` and drizzle-kit, in both of its layouts. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  appendFileSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { ciOrCampaign } from '../../support/campaign.ts';
import { fencedBlocks } from '../../support/doc-blocks.ts';
import { samples, writeFiles } from '../../support/doc-samples.ts';
import { freePorts } from '../../support/process-cluster.ts';
import { ROOT } from '../../support/source.ts';
import { GUIDE, LAYOUTS, projectFiles, SECRET } from '../../support/workers-layouts.ts';

const LIBSQL = 'Add to quorlite.js, or to database/index.js';
const FILES = samples(['seed.js', 'seed-sync.js', 'drizzle.local.config.ts', LIBSQL], GUIDE);
const BLOCKS = fencedBlocks(GUIDE);
const PACKAGES = BLOCKS.filter(({ language }) => language === 'json');
const MODULES = join(import.meta.dirname, 'node_modules');
const WRANGLER = join(ROOT, 'test/runtimes/node_modules/wrangler');
const LINKS = {
  quorlite: ROOT,
  wrangler: WRANGLER,
  'drizzle-kit': join(MODULES, 'drizzle-kit'),
  'drizzle-orm': join(MODULES, 'drizzle-orm'),
  '@libsql': join(MODULES, '@libsql'),
  '.bin/quorlite': join(ROOT, 'dist/node/quorlite.js'),
  '.bin/wrangler': join(WRANGLER, 'bin/wrangler.js'),
  '.bin/drizzle-kit': join(MODULES, 'drizzle-kit/bin.cjs'),
};
const SCHEMA = `import { integer, sqliteTable, text } from 'drizzle-orm/sqlite-core';
  export const notes = sqliteTable('notes', { id: integer().primaryKey(), text: text() });
  export const tags = sqliteTable('tags', { name: text() });`;

// Each test continues from the one before.
describe.each(ciOrCampaign(LAYOUTS.slice(0, 1), LAYOUTS))(
  'with the database $name',
  { timeout: 300_000 },
  (layout) => {
    const token = layout.folder ? 'none' : SECRET;
    let cwd = '';
    let ports: number[] = [];
    let stopServer: (() => Promise<void>) | undefined;

    function options() {
      const env = {
        PATH: [join(cwd, 'node_modules/.bin'), process.env['PATH']].join(delimiter),
        HOME: cwd,
        TMPDIR: join(cwd, 'tmp'),
        NODE_COMPILE_CACHE: process.env['NODE_COMPILE_CACHE'],
        WRANGLER_SEND_METRICS: 'false',
        WRANGLER_HIDE_BANNER: 'true',
        CLOUDFLARE_CF_FETCH_ENABLED: 'false',
        npm_config_update_notifier: 'false',
        npm_config_loglevel: 'silent',
        // The local scripts must ignore the variables of production.
        QUORLITE_URL: 'http://127.0.0.1:1',
        QUORLITE_TOKEN: 'the-secret-of-production',
      };
      return { cwd, env };
    }

    async function shell(script: string): Promise<string> {
      const result = promisify(execFile)('bash', ['-ec', script], options());
      return (await result.catch((error) => Promise.reject(new Error(error + error.stdout))))
        .stdout;
    }

    /** Resolves, when the script has printed `ready`, to a function that stops all its processes. */
    async function serve(script: string, ready: string): Promise<() => Promise<void>> {
      const child = spawn('bash', ['-ec', `${script} 2>&1`], { ...options(), detached: true });
      const closed = once(child, 'close');
      let output = '';
      await new Promise<void>((resolve, reject) => {
        child.stdout.on('data', (text) => (output += text).includes(ready) && resolve());
        void closed.then(() => reject(new Error(output)));
      });
      return async () => {
        process.kill(-child.pid!);
        await closed;
      };
    }

    async function startServer(): Promise<void> {
      const flags = `--port ${ports[0]} --inspector-port ${ports[1]} --var QUORLITE_CPU_MS:1000`;
      const script = `cd ./${layout.folder}; wrangler dev --config wrangler.jsonc ${flags}`;
      stopServer = await serve(script, 'Ready on');
      // The first request may outlast a command's timeout.
      await shell(`npm run db:shell -- --timeout 120000 -c 'SELECT 1'`);
    }

    async function rows(sql: string): Promise<string[]> {
      const csv = await shell(`npm run db:shell -- --format csv -c "${sql}"`);
      return csv.trim().split(/\r?\n/).slice(1);
    }

    /** The dev server also stands for production. */
    function local(text: string): string {
      const moved = text.replace(/https?:\/\/[\w.:-]+/g, `http://localhost:${ports[0]}`);
      return layout.folder ? moved.replace(/.*loadEnvFile.*/, '') : moved;
    }

    function check(sql: string, script = 'db:check'): Promise<string> {
      writeFiles(cwd, { 'migrations/0002_unique.sql': sql });
      return shell(`QUORLITE_TOKEN=${token} npm run ${script}`);
    }

    beforeAll(async () => {
      cwd = mkdtempSync(join(tmpdir(), 'quorlite-workers-development-'));
      ports = await freePorts(3);
      for (const folder of ['node_modules/.bin', 'tmp'])
        mkdirSync(join(cwd, folder), { recursive: true });
      for (const [name, target] of Object.entries(LINKS))
        symlinkSync(target, join(cwd, 'node_modules', name));
      const { scripts } = JSON.parse(local(PACKAGES[LAYOUTS.indexOf(layout)]!.code));
      writeFiles(cwd, {
        ...projectFiles(layout),
        'package.json': JSON.stringify({ type: 'module', scripts }),
        'seed.sql': 'INSERT INTO notes (text) VALUES ("Buy milk");',
        'seed.js': local(FILES['seed.js']!),
        'seed-sync.js': local(FILES['seed-sync.js']!),
        'drizzle.local.config.ts': local(FILES['drizzle.local.config.ts']!),
        'schema.ts': SCHEMA,
      });
      appendFileSync(join(cwd, layout.classFile), FILES[LIBSQL]!);
      await shell('npm run db:migrations');
    });
    afterAll(async () => {
      await stopServer?.();
      rmSync(cwd, { recursive: true });
    });

    test('the old scripts fail once the D1 database is retired', async () => {
      const d1_databases = [{ binding: 'DB', database_name: 'app', database_id: 'one' }];
      writeFiles(cwd, { 'old.json': JSON.stringify({ name: 'app', d1_databases }) });
      const execute = "wrangler d1 execute app --local --command 'CREATE TABLE notes (text)'";
      await shell(`${execute} --config old.json`);
      const [file] = (await shell('ls .wrangler/state/v3/d1/*/[0-9a-f]*.sqlite')).split('\n');
      await shell(BLOCKS.find(({ code }) => code.includes('find .wrangler'))!.code);
      await startServer();
      await expect(shell(execute)).rejects.toThrow("Couldn't find a D1 DB");
      const push = `drizzle-kit push --dialect sqlite --schema schema.ts --url file:${file}`;
      // drizzle-kit exits with 1 at this step, and prints no cause.
      await expect(shell(push)).rejects.toThrow('Pulling schema');
      expect(readFileSync(join(cwd, file!), 'utf8')).toContain('has moved to Quorlite');
    });

    test('a file without the secret is refused', async () => {
      await expect(shell('quorlite sql -c ";" --token dotenv:seed.sql')).rejects.toThrow(
        'seed.sql does not set QUORLITE_SECRET_API',
      );
    });

    test('a SQL file and a script seed the database', async () => {
      await shell('npm run db:seed; node seed.js');
      expect(await rows('SELECT text FROM notes')).toEqual(['Buy milk', 'Buy milk']);
    });

    test('a unique index that meets duplicates stops the deployment, and changes nothing', async () => {
      const module = join(cwd, layout.folder, 'd1-migrations.js');
      const before = readFileSync(module, 'utf8');
      await expect(
        check('CREATE UNIQUE INDEX one ON notes (text);', 'deploy -- --dry-run'),
      ).rejects.toThrow(/migrations\/0002_unique.sql:1: .*UNIQUE constraint failed: notes.text/);
      expect(readFileSync(module, 'utf8')).toBe(before);
      expect(await rows('SELECT name FROM d1_migrations')).toEqual(['0001_notes.sql']);
      expect(readdirSync(join(cwd, 'tmp')).filter((name) => /^quorlite/.test(name))).toEqual([]);
    });

    test("the check has the object's CPU limit", async () => {
      const sql = `CREATE TABLE large AS WITH RECURSIVE c (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c WHERE i < 500000)
        SELECT max(i) FROM c;`;
      await expect(check(sql)).rejects.toThrow(/0002_unique.sql.*CPU limit of 1000 ms/);
      await expect(shell('npm run db:shell -- -f migrations/0002_unique.sql')).rejects.toThrow(
        'CPU limit of 1000 ms',
      );
    });

    test("a file in D1's dialect passes the check, and the object then applies it once", async () => {
      const sql =
        'UPDATE notes SET text = text || "!" || id; CREATE UNIQUE INDEX one ON notes (text);';
      expect(await check(sql)).toContain('1 pending; the dry run succeeded');
      await expect
        .poll(() => rows('SELECT text FROM notes'), { timeout: 120_000 })
        .toEqual(['Buy milk!1', 'Buy milk!2']);
    });

    test("push keeps the tables of the migrations, and Studio's server reads the rows", async () => {
      await shell('npm run db:push -- --force');
      const counts = 'SELECT count(*) FROM tags UNION ALL SELECT count(*) FROM d1_migrations';
      expect(await rows(counts)).toEqual(['0', '2']);
      const script = `npm run db:studio -- --host 127.0.0.1 --port ${ports[2]}`;
      onTestFinished(await serve(script, 'is up and running'));
      const data = { sql: 'SELECT count(*) FROM notes', params: [], mode: 'array', method: 'all' };
      const response = await fetch(`http://127.0.0.1:${ports[2]}`, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify({ type: 'proxy', data }),
      });
      expect(await response.json()).toEqual([[2]]);
    });

    test("the database is exported, and drizzle-kit's files are checked and applied", async () => {
      writeFiles(cwd, {
        'drizzle/meta/_journal.json': '{ "entries": [{ "idx": 0, "when": 1, "tag": "0000_a" }] }',
        'drizzle/0000_a.sql': 'INSERT INTO tags VALUES ("new");',
      });
      const url = `http://localhost:${ports[0]}/quorlite`;
      // The table is named because this database also has Wrangler's.
      const flags = '--dir drizzle --dialect d1 --table __drizzle_migrations';
      await shell(`export QUORLITE_TOKEN=${token}
        quorlite migrate check ${url} ${flags}
        quorlite migrate up ${url} ${flags}
        quorlite export app.sql ${url}`);
      expect(readFileSync(join(cwd, 'app.sql'), 'utf8')).toMatch(/INSERT INTO "?tags.*'new'/);
    });

    test('a reset leaves only the migrated schema', async () => {
      await stopServer!();
      stopServer = undefined;
      await shell('npm run db:reset');
      await startServer();
      expect(await rows('SELECT count(*) FROM notes')).toEqual(['0']);
    });

    test('a synchronous driver seeds the database, also after another reset', async () => {
      await shell('node seed-sync.js');
      expect(await rows('SELECT text FROM notes')).toEqual(['Buy bread']);
      await stopServer!();
      stopServer = undefined;
      await shell('npm run db:reset');
      await startServer();
      await shell('node seed-sync.js');
      expect(await rows('SELECT text FROM notes')).toEqual(['Buy bread']);
    });
  },
);
