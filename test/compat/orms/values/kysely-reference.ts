/** Prints the outcomes of Kysely's own dialect. The tests of the drop-in drivers install better-sqlite3. */
import { createRequire } from 'node:module';
import { Kysely, type KyselyPlugin, SqliteDialect } from 'kysely';
import { type Db, record, TYPES } from './kysely-cases.ts';
import type { Outcomes } from './outcomes.ts';

const require = createRequire(new URL('../../drop-in/drivers/', import.meta.url));
const Database = require('better-sqlite3');

function narrow(value: unknown): unknown {
  return typeof value === 'bigint' && Number.isSafeInteger(Number(value)) ? Number(value) : value;
}

/** better-sqlite3 either rounds large integers, or returns every integer as a `bigint`. */
const exactIntegers: KyselyPlugin = {
  transformQuery: ({ node }) => node,
  async transformResult({ result }) {
    for (const row of result.rows) for (const name in row) row[name] = narrow(row[name]);
    return result;
  },
};

const database = new Database(':memory:').defaultSafeIntegers();
const db: Db = new Kysely({ dialect: new SqliteDialect({ database }), plugins: [exactIntegers] });
const outcomes: { [type: string]: Outcomes } = {};
for (const type of Object.keys(TYPES)) outcomes[type] = await record(db, type);
process.stdout.write(JSON.stringify(outcomes));
