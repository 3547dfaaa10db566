/** Runs knex, Sequelize and TypeORM on the built `quorlite/sqlite3`, loaded with `require`, against three nodes. */

import { symlinkSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { ciOrCampaign } from '../../../support/campaign.ts';
import { fencedBlocks } from '../../../support/doc-blocks.ts';
import { outputMismatch } from '../../../support/expected-output.ts';
import { load, MODULES } from '../../../support/native-sqlite3.ts';
import { together, useProject } from '../../../support/orm-cluster.ts';
import { eventually } from '../../../support/process-cluster.ts';
import { ROOT } from '../../../support/source.ts';

// biome-ignore lint/suspicious/noExplicitAny: the packages are not installed for the type check
type Any = any;

const CONCURRENCY = Number(process.env['ORM_CONCURRENCY'] ?? 10);

/** An application with the tables `PREFIX_users (id, name UNIQUE, credits, extra)` and `PREFIX_posts (id, user)`. */
interface App {
  /** Creates the tables. */
  sync(): Promise<unknown>;
  /** Returns the new id. */
  addUser(name: string): Promise<number>;
  addPost(user: number): Promise<unknown>;
  /** Whether the ORM reports an error as the violation of the unique name. */
  isDuplicateName(error: Any): boolean;
  /** Migrations that rebuild the users table, each in another way. The last one drops `extra`. */
  readonly rebuilds: readonly (() => Promise<unknown>)[];
  /** In one transaction: reads the user's credits, stores one more, and adds a user. */
  credit(user: number, name: string): Promise<unknown>;
  /** Adds two users in a transaction, the second in a nested transaction that fails. */
  nest(kept: string, undone: string): Promise<unknown>;
  close(): Promise<unknown>;
}

const project = useProject();
let quorlite: Any;

beforeAll(() => {
  for (const name of ['knex', 'sequelize', 'typeorm'])
    symlinkSync(join(MODULES, name), join(project.folder, 'node_modules', name));
  quorlite = createRequire(join(project.folder, 'app.cjs'))('quorlite/sqlite3');
});

async function knexApp(prefix: string): Promise<App> {
  const [users, posts] = [`${prefix}_users`, `${prefix}_posts`];
  const driver = quorlite.createDriver(project.client);
  const knex = load('knex')({
    client: class extends load('knex/lib/dialects/sqlite3/index.js') {
      _driver() {
        return driver;
      }
    },
    connection: { filename: 'quorlite' },
    useNullAsDefault: true,
    pool: { min: 0, max: CONCURRENCY },
    log: { warn: () => {} },
  });
  const steps = new Map<string, Any>();
  function migrate(up: (db: Any) => unknown, transaction = true): Promise<unknown> {
    steps.set(`step-${steps.size}`, { up, down() {}, config: { transaction } });
    const migrationSource = {
      getMigrations: async () => [...steps.keys()],
      getMigrationName: (name: string) => name,
      getMigration: async (name: string) => steps.get(name),
    };
    return knex.migrate.latest({ migrationSource });
  }
  const alter = (change: (table: Any) => unknown) => (db: Any) =>
    db.schema.alterTable(users, change);
  return {
    sync: () =>
      migrate((db) =>
        db.schema
          .createTable(users, (table: Any) => {
            table.increments();
            table.string('name').unique();
            table.integer('credits').defaultTo(0);
            table.string('extra');
          })
          .createTable(posts, (table: Any) => {
            table.increments();
            table.integer('user').references(`${users}.id`).onDelete('CASCADE');
          }),
      ),
    addUser: async (name) => (await knex(users).insert({ name }))[0],
    addPost: (user) => knex(posts).insert({ user }),
    isDuplicateName: ({ code, errno, message }) =>
      code === 'SQLITE_CONSTRAINT' && errno === 19 && message.endsWith(`failed: ${users}.name`),
    rebuilds: [
      () => migrate(alter((table) => table.text('extra').alter())),
      () =>
        migrate(
          alter((table) => table.dropNullable('credits')),
          false,
        ),
      () => migrate(alter((table) => table.dropColumn('extra'))),
    ],
    credit: (id, name) =>
      knex.transaction(async (trx: Any) => {
        const { credits } = await trx(users).where({ id }).first();
        await trx(users)
          .where({ id })
          .update({ credits: credits + 1 });
        await trx(users).insert({ name });
      }),
    nest: (kept, undone) =>
      knex.transaction(async (trx: Any) => {
        await trx(users).insert({ name: kept });
        await failNested(
          trx.transaction((inner: Any) => inner(users).insert({ name: undone }).then(fail)),
        );
      }),
    close: () => knex.destroy(),
  };
}

function openSequelize() {
  const dialectModule = quorlite.createDriver(project.client, { parallel: true });
  const options = { dialect: 'sqlite', dialectModule, storage: 'quorlite', logging: false };
  return new (load('sequelize').Sequelize)({ ...options, define: { timestamps: false } });
}

async function sequelizeApp(prefix: string): Promise<App> {
  const { DataTypes, UniqueConstraintError } = load('sequelize');
  const sequelize = openSequelize();
  const users = `${prefix}_users`;
  const User = sequelize.define(`${prefix}_user`, {
    name: { type: DataTypes.STRING, unique: true },
    credits: { type: DataTypes.INTEGER, defaultValue: 0 },
    extra: DataTypes.STRING,
  });
  const Post = sequelize.define(`${prefix}_post`, {});
  User.hasMany(Post, { foreignKey: 'user', onDelete: 'CASCADE' });
  const schema = sequelize.getQueryInterface();
  return {
    sync: () => sequelize.sync(),
    addUser: async (name) => (await User.create({ name })).id,
    addPost: (user) => Post.create({ user }),
    isDuplicateName: (error) =>
      error instanceof UniqueConstraintError && error.fields.join() === 'name',
    rebuilds: [
      () => User.sync({ alter: true }),
      () => schema.addConstraint(users, { type: 'unique', fields: ['id', 'name'] }),
      () => schema.renameColumn(users, 'extra', 'spare'),
      () =>
        sequelize.transaction((transaction: Any) =>
          schema.changeColumn(users, 'spare', DataTypes.TEXT, { transaction }),
        ),
      () => schema.removeColumn(users, 'spare').then(() => User.removeAttribute('extra')),
    ],
    credit: (id, name) =>
      sequelize.transaction(async (transaction: Any) => {
        const user = await User.findByPk(id, { transaction });
        await user.update({ credits: user.credits + 1 }, { transaction });
        await User.create({ name }, { transaction });
      }),
    nest: (kept, undone) =>
      sequelize.transaction(async (transaction: Any) => {
        await User.create({ name: kept }, { transaction });
        await failNested(
          sequelize.transaction({ transaction }, (inner: Any) =>
            User.create({ name: undone }, { transaction: inner }).then(fail),
          ),
        );
      }),
    close: () => sequelize.close(),
  };
}

async function typeormApp(prefix: string, typeorm: Any): Promise<App> {
  const [users, posts] = [`${prefix}_users`, `${prefix}_posts`];
  const id = { type: Number, primary: true, generated: true };
  let source: Any;
  async function start(extra: object | null, options: object): Promise<void> {
    const name = { type: String, unique: true };
    const columns = { id, name, credits: { type: Number, default: 0 }, ...(extra && { extra }) };
    const user = { type: 'many-to-one', target: users, onDelete: 'CASCADE' };
    const entities = [
      new typeorm.EntitySchema({ name: users, columns }),
      new typeorm.EntitySchema({ name: posts, columns: { id }, relations: { user } }),
    ];
    await source?.destroy();
    const all = { entities, migrationsTableName: `${prefix}_migrations`, ...options };
    source = await quorlite.createDataSource(typeorm.DataSource, project.client, all).initialize();
  }
  class DropExtra1700000000000 {
    up = (runner: Any) => runner.dropColumn(users, 'extra');
  }
  return {
    sync: () => start({ type: String, nullable: true }, { synchronize: true }),
    addUser: async (name) => (await source.manager.save(users, { name })).id,
    addPost: (user) => source.manager.save(posts, { user: { id: user } }),
    isDuplicateName: (error) =>
      error instanceof typeorm.QueryFailedError &&
      error.driverError.code === 'SQLITE_CONSTRAINT' &&
      error.message.endsWith(`failed: ${users}.name`),
    rebuilds: [
      () => start({ type: String, default: 'none', nullable: true }, { synchronize: true }),
      () => start(null, { migrations: [DropExtra1700000000000], migrationsRun: true }),
    ],
    credit: (id, name) =>
      source.transaction(async (manager: Any) => {
        const { credits } = await manager.findOneBy(users, { id });
        expect((await manager.update(users, id, { credits: credits + 1 })).affected).toBe(1);
        await manager.save(users, { name });
      }),
    nest: (kept, undone) =>
      source.transaction(async (manager: Any) => {
        await manager.save(users, { name: kept });
        await failNested(
          manager.transaction((inner: Any) => inner.save(users, { name: undone }).then(fail)),
        );
      }),
    close: () => source.destroy(),
  };
}

function fail(): never {
  throw new RangeError('undo it');
}

function failNested(nested: Promise<unknown>): Promise<void> {
  return expect(Promise.resolve(nested)).rejects.toBeInstanceOf(RangeError);
}

const OPENERS: Record<string, (prefix: string) => Promise<App>> = {
  knex: knexApp,
  sequelize: sequelizeApp,
  typeorm: (prefix) => typeormApp(prefix, load('typeorm')),
};
if (ciOrCampaign(false, true))
  OPENERS['typeorm03'] = (prefix) => typeormApp(prefix, load('typeorm-0.3'));
const apps = new Map<string, App>();

afterAll(() => Promise.all([...apps.values()].map((app) => app.close())));

function value(sql: string): Promise<unknown> {
  return project.client.queryValue(sql);
}

test('Sequelize changes a column beside a writer, and keeps its rows', async () => {
  const { Sequelize, DataTypes } = load('sequelize');
  const dialectModule = quorlite.createDriver(project.client, { parallel: true });
  const sequelize = new Sequelize({
    dialect: 'sqlite',
    dialectModule,
    storage: 'quorlite',
    logging: false,
  });
  const Note = sequelize.define('note', { text: DataTypes.STRING }, { timestamps: false });
  await Note.sync();
  let [isRunning, written] = [true, 0];
  async function write(): Promise<void> {
    for (; isRunning; written++)
      await project.client.execute("INSERT INTO notes (text) VALUES ('x')");
  }
  const writing = write();
  try {
    for (const type of [DataTypes.TEXT, DataTypes.STRING])
      await sequelize.getQueryInterface().changeColumn('notes', 'text', type);
  } finally {
    isRunning = false;
    await writing;
    await sequelize.close();
  }
  expect(await value('SELECT count(*) FROM notes')).toBe(written);
});

describe.each(Object.keys(OPENERS))('%s', (orm) => {
  let app: App;

  test('creates its schema, and recognises a unique violation', async () => {
    app = await OPENERS[orm]!(orm);
    apps.set(orm, app);
    await app.sync();
    expect([await app.addUser('ada'), await app.addUser('bob')]).toEqual([1, 2]);
    expect(await app.addUser('ada').catch((error) => error)).toSatisfy(app.isDuplicateName);
  });

  test('migrations that rebuild a table keep its child rows', async () => {
    await together(4, (i) => app.addPost(1 + (i % 2)));
    for (const rebuild of app.rebuilds) {
      await rebuild();
      expect(await value(`SELECT count(*) FROM ${orm}_posts`)).toBe(4);
    }
    const columns = `SELECT group_concat(name) FROM pragma_table_info('${orm}_users')`;
    expect(await value(columns)).toBe('id,name,credits');
    await project.client.execute(`DELETE FROM ${orm}_users WHERE id = 2`);
    expect(await value(`SELECT count(*) FROM ${orm}_posts`)).toBe(2);
  });

  test('concurrent transactions that read and then write all succeed', async () => {
    await together(CONCURRENCY, (i) => Promise.all([app.credit(1, `c${i}`), app.addUser(`u${i}`)]));
    expect(await value(`SELECT credits FROM ${orm}_users WHERE id = 1`)).toBe(CONCURRENCY);
  });

  test('a nested transaction rolls back alone', async () => {
    await app.nest('nested kept', 'nested undone');
    const names = `SELECT name FROM ${orm}_users WHERE name LIKE 'nested%'`;
    expect(await value(names)).toBe('nested kept');
  });
});

test('Sequelize: concurrent findOrCreate, bulkCreate, data types, and a read outside the transaction', async () => {
  const { DataTypes } = load('sequelize');
  const sequelize = openSequelize();
  const { STRING, DATE, BOOLEAN, BLOB, BIGINT } = DataTypes;
  const fields = {
    name: STRING,
    at: DATE,
    on: BOOLEAN,
    bytes: BLOB,
    json: DataTypes.JSON,
    big: BIGINT,
  };
  const Item = await sequelize.define('item', fields).sync({ force: true });
  const found = await together<Any>(CONCURRENCY, () => Item.findOrCreate({ where: { name: 'a' } }));
  expect(found.filter(([, isNew]) => isNew)).toHaveLength(1);
  const values = {
    name: 'b',
    at: new Date(1e12),
    on: true,
    bytes: Buffer.from('b'),
    json: { a: [1] },
    big: 2 ** 40,
  };
  expect((await Item.bulkCreate([values, values])).map(({ id }: Any) => id)).toEqual([2, 3]);
  expect((await Item.findByPk((await Item.create(values)).id)).toJSON()).toEqual({
    id: 4,
    ...values,
  });
  let blocked: unknown;
  await sequelize.transaction(async (transaction: Any) => {
    await Item.destroy({ where: {}, transaction });
    blocked = Item.create({ name: 'waits for the lock' });
    expect([await Item.count(), await Item.count()]).toEqual([4, 4]);
  });
  await blocked;
  expect(await Item.count()).toBe(1);
  await Item.truncate({ restartIdentity: true });
  expect(await Item.count()).toBe(0);
  await sequelize.close();
});

test('the command lines of knex and TypeORM run migrations', async () => {
  const start = `const client = require('quorlite/client').connect('${project.cluster.urls[0]}');
    const { createDataSource, createDriver } = require('quorlite/sqlite3');`;
  project.write(
    'knexfile.cjs',
    `${start}
    const Sqlite = require('knex/lib/dialects/sqlite3/index.js');
    module.exports = {
      client: class extends Sqlite { _driver() { return createDriver(client); } },
      connection: { filename: 'quorlite' },
      useNullAsDefault: true,
      migrations: { tableName: 'knex_cli_migrations' },
    };`,
  );
  project.write(
    'migrations/1.cjs',
    "exports.up = (db) => db.raw('CREATE TABLE cli_knex (a)'); exports.down = () => {};",
  );
  await project.node(join(MODULES, 'knex/bin/cli.js'), 'migrate:latest', '--knexfile=knexfile.cjs');
  const source = project.write(
    'source.cjs',
    `${start}
    class Create1700000000000 { up(runner) { return runner.query('CREATE TABLE cli_typeorm (a)'); } }
    const migrations = [Create1700000000000];
    exports.source = createDataSource(require('typeorm').DataSource, client, { migrations });`,
  );
  await project.node(join(MODULES, 'typeorm/cli.js'), 'migration:run', '-d', source);
  expect(await value("SELECT count(*) FROM sqlite_schema WHERE name LIKE 'cli%'")).toBe(2);
}, 60_000);

test('TypeORM 0.3 also accepts the driver for its sqlite type', async () => {
  const { DataSource, EntitySchema } = load('typeorm-0.3');
  const columns = { id: { type: Number, primary: true, generated: true } };
  const driver = quorlite.createDriver(project.client);
  const options = { type: 'sqlite', database: 'quorlite', driver, synchronize: true };
  const source = new DataSource({
    ...options,
    entities: [new EntitySchema({ name: 'plain', columns })],
  });
  await source.initialize();
  expect(await source.manager.save('plain', {})).toEqual({ id: 1 });
  await source.destroy();
});

const samples = fencedBlocks('docs/guides/drop-in/sqlite3.md').filter(({ code }) =>
  code.includes('// =>'),
);

test.each(samples.filter(({ run }) => !run))(
  'the sample at line $line of the guide runs',
  async (block) => {
    const isCommonJs = block.code.includes('require(');
    const code = block.code.replace('http://127.0.0.1:4001', project.cluster.urls[0]!);
    const file = project.write(`sample-${block.line}.${isCommonJs ? 'cjs' : 'mjs'}`, code);
    expect(outputMismatch(block, await project.node(file))).toBe(null);
  },
);

test("the guide's TypeScript samples pass the type checker", async () => {
  const files = samples
    .filter(({ language }) => language === 'ts')
    .map(({ line, code }) => project.write(`sample-${line}.ts`, code));
  const flags = ['--noEmit', '--strict', '--skipLibCheck', '--module', 'nodenext'];
  const checked = project.node(join(ROOT, 'node_modules', '.bin', 'tsc'), ...flags, ...files);
  expect(await checked.catch((error) => `${error}${error.stdout}`)).toBe('');
}, 60_000);

test('a leader that is killed under load loses and doubles nothing', async () => {
  /** The outcome of each write by the name of the user that it adds. */
  const outcomes = new Map([...apps.keys()].map((orm) => [orm, new Map<string, string>()]));
  let isOver = false;
  const workers = [...apps].map(([orm, app]) =>
    together(4, async (worker) => {
      for (let i = 0; !isOver; i++) {
        const name = `load ${worker % 2 === 0 ? 'transaction' : 'insert'} ${worker} ${i}`;
        const outcome = await (worker % 2 === 0 ? app.credit(1, name) : app.addUser(name)).then(
          () => 'applied',
          (error) => {
            const { code, outcome } = error.parent ?? error;
            return `${code} ${outcome}`;
          },
        );
        outcomes.get(orm)!.set(name, outcome);
      }
    }),
  );
  async function progress(): Promise<void> {
    const goals = [...outcomes.values()].map((seen) => [seen, seen.size + 16] as const);
    await eventually(() => goals.every(([seen, goal]) => seen.size >= goal) || null);
  }
  await progress();
  await project.killLeader();
  await progress();
  isOver = true;
  await Promise.all(workers);
  for (const [orm, seen] of outcomes) {
    const failed = [...seen].filter(([, outcome]) => outcome !== 'applied');
    for (const failure of failed)
      expect(failure).toEqual([
        expect.stringContaining('transaction'),
        expect.stringMatching(/^SQLITE_(ABORT|BUSY) not-applied$/),
      ]);
    const applied = [...seen.keys()].filter((name) => seen.get(name) === 'applied');
    const stored = `SELECT name FROM ${orm}_users WHERE name LIKE 'load%'`;
    expect((await project.client.queryColumn(stored)).sort()).toEqual(applied.sort());
    const credits = CONCURRENCY + applied.filter((name) => name.includes('transaction')).length;
    expect(await value(`SELECT credits FROM ${orm}_users WHERE id = 1`)).toBe(credits);
  }
}, 120_000);
