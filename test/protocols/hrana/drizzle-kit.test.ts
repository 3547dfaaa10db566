/** The command drizzle-kit, with the dialect `turso`, against a follower. */
import { execFile } from 'node:child_process';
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
import { clientOf, rowsOf, sharedCluster, TOKEN } from './kit.ts';

const node = sharedCluster(3);
const MODULES = join(import.meta.dirname, '..', 'node_modules');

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

function project(name: string) {
  const cwd = mkdtempSync(join(tmpdir(), 'quorlite-drizzle-'));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  symlinkSync(MODULES, join(cwd, 'node_modules'));
  const dbCredentials = { url: node.url, authToken: TOKEN };
  const config = {
    dialect: 'turso',
    schema: 'schema.ts',
    out: 'out',
    tablesFilter: [`${name}_*`],
    dbCredentials,
  };
  writeFileSync(join(cwd, 'drizzle.config.json'), JSON.stringify(config));
  const db = clientOf(node.url);
  return {
    out: join(cwd, 'out'),
    async kit(version: 1 | 2, ...args: string[]): Promise<string> {
      writeFileSync(join(cwd, 'schema.ts'), schema(name, version));
      const bin = join(MODULES, 'drizzle-kit', 'bin.cjs');
      const { stdout, stderr } = await promisify(execFile)(process.execPath, [bin, ...args], {
        cwd,
      });
      return stdout + stderr;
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

test('push rebuilds tables and keeps their children; pull reads them', {
  timeout: 120_000,
}, async () => {
  const { kit, fill, expectChanged, out } = project('pushed');
  expect(await kit(1, 'push')).toContain('Changes applied');
  await fill();
  await expectChanged(await kit(2, 'push', '--verbose', '--force'));
  await kit(2, 'pull');
  const pulled = readFileSync(join(out, 'schema.ts'), 'utf8');
  for (const part of ['autoIncrement: true', 'onDelete: "cascade"', '.default("new")'])
    expect(pulled).toContain(part);
});

test('migrate', { timeout: 120_000 }, async () => {
  const { kit, fill, expectChanged, out } = project('migrated');
  await kit(1, 'generate');
  await kit(1, 'migrate');
  await fill();
  await kit(2, 'generate');
  await kit(2, 'migrate');
  await expectChanged(readFileSync(join(out, readdirSync(out).sort()[1]!), 'utf8'));
});
