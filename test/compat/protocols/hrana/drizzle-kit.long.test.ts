/** The command drizzle-kit, with the dialect `turso`, against a follower. */

import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../../src/runtime/servers/connect.ts';
import { ciOrCampaign } from '../../../support/campaign.ts';
import { freePorts } from '../../../support/process-cluster.ts';
import { clientOf, type Json, rowsOf, sharedCluster, TOKEN } from './kit.ts';

const node = sharedCluster(3);
const MODULES = join(import.meta.dirname, '..', 'node_modules');
const BIN = join(MODULES, 'drizzle-kit', 'bin.cjs');

/** In its second version two parents are rebuilt, and a column of their child is altered. */
function schema(name: string, version: 1 | 2): string {
  const id = `integer().primaryKey({ autoIncrement: ${version === 2} })`;
  const parent = (table: string) =>
    `integer().references(() => ${table}.id, { onDelete: 'cascade' })`;
  return `import { integer, sqliteTable, text } from 'drizzle-orm/sqlite-core';
    export const users = sqliteTable('${name}_users', { id: ${id} });
    export const teams = sqliteTable('${name}_teams', { id: ${id} });
    export const posts = sqliteTable('${name}_posts', {
      user: ${parent('users')}, team: ${parent('teams')}, title: text()${version === 2 ? ".default('new')" : ''} });`;
}

/** With `isAlone`, it has a database of its own and no filter for tables. */
function project(name: string, isAlone = false) {
  const cwd = mkdtempSync(join(tmpdir(), 'quorlite-drizzle-'));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  symlinkSync(MODULES, join(cwd, 'node_modules'));
  const url = isAlone ? `${node.url}/databases/${name}/` : node.url;
  const dbCredentials = { url, authToken: TOKEN };
  const config = {
    dialect: 'turso',
    schema: 'schema.ts',
    out: 'out',
    tablesFilter: isAlone ? undefined : [`${name}_*`],
    dbCredentials,
  };
  writeFileSync(join(cwd, 'drizzle.config.json'), JSON.stringify(config));
  const db = clientOf(url);
  return {
    out: join(cwd, 'out'),
    async kit(version: 1 | 2, ...args: string[]): Promise<string> {
      writeFileSync(join(cwd, 'schema.ts'), schema(name, version));
      const { stdout, stderr } = await promisify(execFile)(process.execPath, [BIN, ...args], {
        cwd,
      });
      return stdout + stderr;
    },
    /**
     * Starts the Drizzle Studio server. Returns a function that sends requests as its web page
     * does.
     */
    async studio(): Promise<(type: string, data?: unknown) => Promise<Json>> {
      const [port] = await freePorts(1);
      const args = [BIN, 'studio', '--host', '127.0.0.1', '--port', String(port)];
      // It switches to TLS if it finds mkcert on the PATH.
      const server = spawn(process.execPath, args, { cwd, env: { PATH: cwd } });
      const ended = once(server, 'exit');
      onTestFinished(async () => {
        server.kill();
        await ended;
      });
      await new Promise<void>((resolve, reject) => {
        server.stdout.on('data', (text) => String(text).includes('is up and running') && resolve());
        void ended.then(() => reject(new Error(`studio has ended: ${server.stderr.read()}`)));
      });
      return async (type, data) => {
        const headers = { 'content-type': 'application/json' };
        const init = { method: 'POST', headers, body: JSON.stringify({ type, data }) };
        return (await fetch(`http://127.0.0.1:${port}`, init)).json();
      };
    },
    fill: () =>
      db.executeMultiple(`INSERT INTO ${name}_users VALUES (1); INSERT INTO ${name}_teams VALUES (1);
      INSERT INTO ${name}_posts VALUES (1, 1, 'old')`),
    async expectChanged(sql: string): Promise<void> {
      expect(sql.match(/DROP TABLE|ALTER COLUMN/g)?.sort()).toEqual([
        'ALTER COLUMN',
        'DROP TABLE',
        'DROP TABLE',
      ]);
      await db.execute(`INSERT INTO ${name}_posts DEFAULT VALUES`);
      expect(await rowsOf(db, `SELECT title FROM ${name}_posts`)).toEqual([['old'], ['new']]);
    },
  };
}

test('after migrate, push rebuilds tables and keeps child rows, and pull reads the schema', {
  timeout: 120_000,
}, async () => {
  const { kit, fill, expectChanged, out } = project('pushed', true);
  const client = connect(node.url, { token: TOKEN });
  onTestFinished(() => client.close());
  await client.databases.create('pushed');
  await kit(1, 'generate');
  await client.database('pushed').migrate(out);
  await fill();
  await expectChanged(await kit(2, 'push', '--verbose', '--force'));
  await kit(2, 'pull');
  const pulled = readFileSync(join(out, 'schema.ts'), 'utf8');
  for (const part of ['autoIncrement: true', 'onDelete: "cascade"', '.default("new")'])
    expect(pulled).toContain(part);
  expect(pulled).not.toContain('quorlite');
});

// The other commands make the calls of @libsql/client that clients.long.test.ts covers.
if (ciOrCampaign(false, true)) {
  test('migrate applies generated migrations', { timeout: 120_000 }, async () => {
    const { kit, fill, expectChanged, out } = project('migrated');
    await kit(1, 'generate');
    await kit(1, 'migrate');
    await fill();
    await kit(2, 'generate');
    await kit(2, 'migrate');
    await expectChanged(readFileSync(join(out, readdirSync(out).sort()[1]!), 'utf8'));
  });

  test('the Studio server reads the schema, changes rows, and rolls back a failed transaction', {
    timeout: 120_000,
  }, async () => {
    const { kit, fill, studio } = project('shown');
    await kit(1, 'push');
    await fill();
    const ask = await studio();
    const all = (sql: string, ...params: unknown[]) => ask('proxy', { sql, params, method: 'all' });
    const together = (...texts: string[]) =>
      ask(
        'tproxy',
        texts.map((sql) => ({ sql })),
      );
    expect(await ask('init')).toMatchObject({ dialect: 'sqlite', packageName: '@libsql/client' });
    const keys = `SELECT f."table" FROM sqlite_master m, pragma_foreign_key_list(m.name) f
    WHERE m.name = ? ORDER BY 1`;
    expect(await all(keys, 'shown_posts')).toEqual([
      { table: 'shown_teams' },
      { table: 'shown_users' },
    ]);
    const edit = (title: string) => `UPDATE shown_posts SET title = '${title}' RETURNING title`;
    expect(await together(edit('edited'))).toEqual([[{ title: 'edited' }]]);
    expect(await together(edit('undone'), 'INSERT INTO shown_users VALUES (1)')).toEqual([
      [{ title: 'undone' }],
      { error: expect.stringContaining('UNIQUE constraint failed') },
    ]);
    expect(await all('SELECT title FROM shown_posts')).toEqual([{ title: 'edited' }]);
  });
}
