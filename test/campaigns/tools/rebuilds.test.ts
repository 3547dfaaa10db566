/**
 * Third-party migration tools, unmodified and with default settings. Each creates a parent table and a child table with
 * ON DELETE CASCADE (SCHEMA_VERSION=1), and then makes a column of the parent NOT NULL (SCHEMA_VERSION=2). SQLite has no
 * statement for that, so the tool rebuilds the table. The directories beside this file are the tools' projects.
 */
import { execFile } from 'node:child_process';
import { cpSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { describe, expect, onTestFinished, test } from 'vitest';
import { buildGo, NO_GO } from '../../support/go.ts';
import { INSTALL_MS, NO_PYTHON } from '../../support/moto.ts';
import { ProcessCluster, patientClient } from '../../support/process-cluster.ts';
import { python, sampleNamed } from './recipes.ts';

const HERE = import.meta.dirname;
const MODULES = join(HERE, 'node_modules');
const TOKEN = 'the-token-of-the-tool-tests';

interface Tool {
  /** The name of its directory. */
  readonly project: string;
  readonly scheme?: 'http' | 'ws';
  readonly env?: NodeJS.ProcessEnv;
  /** Inserts the child with the ID 7, whose parent has the ID 1. */
  readonly insertChild?: string;
  /** The command lines that migrate to a version. They run in `directory`, a copy of the project. */
  commands(version: number, directory: string): Commands | Promise<Commands>;
}

type Commands = readonly (readonly string[])[];

async function expectChildrenKept(tool: Tool): Promise<void> {
  const cluster = await ProcessCluster.create(1);
  onTestFinished(() => cluster.dispose());
  await cluster.start({ env: { QUORLITE_SECRET_API: TOKEN } });
  const url = cluster.urls[0]!;
  const db = patientClient(url, { token: TOKEN });
  onTestFinished(() => db.close());

  const cwd = join(cluster.directory, 'project');
  cpSync(join(HERE, tool.project), cwd, { recursive: true });
  symlinkSync(MODULES, join(cwd, 'node_modules'));

  async function migrate(version: number): Promise<void> {
    const env = {
      PATH: process.env['PATH'],
      DATABASE_URL: url.replace('http', tool.scheme ?? 'http'),
      DATABASE_TOKEN: TOKEN,
      SCHEMA_VERSION: String(version),
      ...tool.env,
    };
    for (const [program, ...args] of await tool.commands(version, cwd)) {
      await promisify(execFile)(program!, args, { cwd, env }).catch((error) => {
        throw new Error(`${error.message}\n${error.stdout}`);
      });
    }
  }

  const nameColumn = () =>
    db.queryOne(`SELECT "notnull" FROM pragma_table_info('parents') WHERE name = 'name'`);
  const tables = () => db.query("SELECT name FROM sqlite_schema WHERE type = 'table' ORDER BY 1");
  const children = () => db.query('SELECT CAST(id AS INTEGER) AS id FROM children');

  await migrate(1);
  await db.execute("INSERT INTO parents (id, name) VALUES (1, 'Ada')");
  await db.execute(tool.insertChild ?? 'INSERT INTO children (id, parent_id) VALUES (7, 1)');
  expect(await nameColumn()).toEqual({ notnull: 0 });
  const tablesBefore = await tables();

  await migrate(2);
  expect(await nameColumn()).toEqual({ notnull: 1 });
  expect(await db.query('SELECT id, name FROM parents')).toEqual([{ id: 1, name: 'Ada' }]);
  expect(await children()).toEqual([{ id: 7 }]);
  expect(await tables()).toEqual(tablesBefore);

  // The foreign key refers to the new table, and is enforced.
  await db.execute('DELETE FROM parents');
  expect(await children()).toEqual([]);
}

describe('a column change keeps the child rows', { timeout: INSTALL_MS }, () => {
  const script = () => [[process.execPath, 'migrate.mjs']];

  test('MikroORM', () => expectChildrenKept({ project: 'mikro-orm', commands: script }));

  test.each(['http', 'ws'] as const)('knex over %s', (scheme) =>
    expectChildrenKept({ project: 'knex', scheme, commands: script }),
  );

  test("Payload's migrate", () => {
    const payload = [process.execPath, join(MODULES, 'payload/bin.js')];
    return expectChildrenKept({
      project: 'payload',
      env: { PAYLOAD_CONFIG_PATH: 'payload.config.mjs' },
      insertChild: 'INSERT INTO children (id, _parent_id, _order) VALUES (7, 1, 1)',
      commands: (version) => [
        [...payload, 'migrate:create', `version${version}`],
        [...payload, 'migrate'],
      ],
    });
  });

  test("Prisma's db push", () => {
    const prisma = [process.execPath, join(MODULES, 'prisma/build/index.js')];
    return expectChildrenKept({
      project: 'prisma',
      // Turns off its telemetry and update check.
      env: { CHECKPOINT_DISABLE: '1' },
      commands: () => [[...prisma, 'db', 'push', '--skip-generate']],
    });
  });

  test.skipIf(NO_PYTHON).each([
    ['by default', {}],
    ['after PRAGMA foreign_keys=OFF', { FOREIGN_KEYS_OFF: '1' }],
  ])('Alembic %s', async (_, env) =>
    expectChildrenKept({
      project: 'alembic',
      env: { ...(await python()), ...env },
      commands: (version) => [['python3', '-m', 'alembic', 'upgrade', `version${version}`]],
    }),
  );

  test.skipIf(NO_PYTHON)('Django over WebSocket', async () => {
    const migrate = ['python3', '-m', 'django', 'migrate', '--settings', 'settings'];
    await expectChildrenKept({
      project: 'django',
      scheme: 'ws',
      env: await python(),
      commands(version, directory) {
        writeFileSync(join(directory, 'family', 'base.py'), sampleNamed('mysite/backend/base.py'));
        // The first step also runs the migrations of Django's own apps, which rebuild several tables.
        return [[...migrate, 'family', `000${version}`]];
      },
    });
  });

  test.skipIf(NO_GO)('GORM', () => {
    let program: string | undefined;
    return expectChildrenKept({
      project: 'gorm',
      commands: async (_, directory) => [
        [(program ??= await buildGo(join(HERE, 'gorm'), directory))],
      ],
    });
  });
});
