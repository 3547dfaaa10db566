import { EntitySchema, MikroORM } from '@mikro-orm/libsql';

const { DATABASE_URL, DATABASE_TOKEN, SCHEMA_VERSION } = process.env;

const Parent = new EntitySchema({
  name: 'Parent',
  tableName: 'parents',
  properties: {
    id: { type: 'integer', primary: true },
    name: { type: 'string', nullable: SCHEMA_VERSION === '1' },
  },
});
const Child = new EntitySchema({
  name: 'Child',
  tableName: 'children',
  properties: {
    id: { type: 'integer', primary: true },
    parent: { kind: 'm:1', entity: () => Parent, deleteRule: 'cascade' },
  },
});

const orm = await MikroORM.init({
  entities: [Parent, Child],
  dbName: DATABASE_URL,
  password: DATABASE_TOKEN,
});
await orm.schema.update();
await orm.close();
