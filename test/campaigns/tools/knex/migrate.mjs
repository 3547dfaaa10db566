import Libsql from '@libsql/knex-libsql';
import knex from 'knex';

const { DATABASE_URL, DATABASE_TOKEN, SCHEMA_VERSION } = process.env;

const MIGRATIONS = {
  create: (db) =>
    db.schema
      .createTable('parents', (table) => {
        table.increments('id');
        table.string('name');
        table.string('obsolete');
      })
      .createTable('children', (table) => {
        table.increments('id');
        table.integer('parent_id').references('parents.id').onDelete('CASCADE');
      }),
  async alter(db) {
    // Both rebuild the table. Only the second sends PRAGMA foreign_keys = OFF.
    await db.schema.alterTable('parents', (table) => table.dropColumn('obsolete'));
    await db.schema.alterTable('parents', (table) => table.string('name').notNullable().alter());
  },
};

const db = knex({
  client: Libsql,
  connection: { filename: `${DATABASE_URL}?authToken=${DATABASE_TOKEN}` },
  useNullAsDefault: true,
});
await db.migrate.latest({
  migrationSource: {
    getMigrations: async () => Object.keys(MIGRATIONS).slice(0, Number(SCHEMA_VERSION)),
    getMigrationName: (name) => name,
    getMigration: async (name) => ({ up: MIGRATIONS[name], down() {} }),
  },
});
await db.destroy();
