/**
 * Maintenance never changes the result of a query, on random schemas with FTS5, R-Tree and vector indexes.
 */
import { expect, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import { createRandom, type Random } from '../../../src/tools/simulator/virtual/random.ts';
import { seeds } from '../../support/campaign.ts';
import { runHere } from '../../support/cli.ts';
import { CURRENT_VERSION, EARLIER_FILE } from '../../support/engine-builds.ts';
import { Site } from '../../support/restores.ts';

const LISTEN = { listen: '127.0.0.1:0' } as const;
const WORDS = ['apple', 'banana', 'cherry', 'date', 'elder'];

/** The first columns of a table, its options, and the key that its indexes store. */
const SHAPES = [
  ['n', '', 'rowid'],
  ['n, twice AS (2 * n) STORED CHECK (n > 0)', '', 'oid'],
  ["n, rowid DEFAULT 'own'", '', '_rowid_'],
  ['n TEXT PRIMARY KEY', '', 'rowid'],
  ['n INTEGER PRIMARY KEY DESC', '', 'rowid'],
  ['n INTEGER PRIMARY KEY', '', 'n'],
  ['n INTEGER PRIMARY KEY', 'WITHOUT ROWID', 'n'],
] as const;

/** `before` and `after` run around the writes to the table. `search` yields `id` and `score`. */
type Index = (
  t: string,
  i: string,
  key: string,
) => { before?: string; after?: string; search: string };

function matches(i: string): string {
  return `SELECT rowid AS id, round(rank, 9) AS score FROM ${i}('apple OR date')`;
}

function external(i: string, content: string, key: string): string {
  return `CREATE VIRTUAL TABLE ${i} USING fts5 (body, content=${content}, content_rowid=${key});
    INSERT INTO ${i} (${i}) VALUES ('rebuild')`;
}

const INDEXES: readonly Index[] = [
  (t, i, key) => ({ after: external(i, t, key), search: matches(i) }),
  (t, i, key) => ({
    after: `CREATE VIEW ${i}v AS SELECT ${key} AS k, body FROM ${t}; ${external(i, `${i}v`, 'k')}`,
    search: matches(i),
  }),
  (t, i, key) => ({
    before: `CREATE VIRTUAL TABLE ${i} USING fts5 (body, content='', contentless_delete=1);
      CREATE TRIGGER ${i}a AFTER INSERT ON ${t} BEGIN INSERT INTO ${i} (rowid, body) VALUES (new.${key}, new.body); END;
      CREATE TRIGGER ${i}d AFTER DELETE ON ${t} BEGIN DELETE FROM ${i} WHERE rowid = old.${key}; END`,
    search: matches(i),
  }),
  (t, i, key) => ({
    after: `CREATE VIRTUAL TABLE ${i} USING fts5 (body); INSERT INTO ${i} (rowid, body) SELECT ${key}, body FROM ${t}`,
    search: matches(i),
  }),
  (t, i, key) => ({
    after: `CREATE VIRTUAL TABLE ${i} USING rtree (id, low, high); INSERT INTO ${i} SELECT ${key}, n, n + 2.5 FROM ${t}`,
    search: `SELECT id, high AS score FROM ${i} WHERE low < 40`,
  }),
  (t, i) => ({
    before: `CREATE INDEX ${i} ON ${t} (libsql_vector_idx(e))`,
    search: `SELECT id, distance AS score FROM vector_top_k('${i}', '[1, 2, 0]', 7)`,
  }),
];

/** Every schema has every shape of table and every kind of index. */
function drawSchema(random: Random): { script: string; queries: string[] } {
  const [script, queries]: [(string | undefined)[], string[]] = [[], []];
  const kinds = random.shuffle(INDEXES);
  SHAPES.forEach(([columns, options, key], at) => {
    const t = `t${at}`;
    const indexes = INDEXES.filter((kind) => kind === kinds[at] || random.chance(0.2)).map(
      (kind, i) => kind(t, `${t}i${i}`, key),
    );
    const rows = Array.from({ length: random.pick([20, 60, 500]) }, (_, n) => {
      const body = `${random.pick(WORDS)} ${random.pick(WORDS)}`;
      return `(${n + 1}, '${body}', vector('[${[0, 1, 2].map(() => random.below(5))}]'))`;
    });
    script.push(
      `CREATE TABLE ${t} (${columns}, body, e F32_BLOB(3)) ${options}`,
      ...indexes.map(({ before }) => before),
      `INSERT INTO ${t} (n, body, e) VALUES ${random.shuffle(rows)}`,
      `DELETE FROM ${t} WHERE n % ${random.between(3, 6)} = 1`,
      ...indexes.map(({ after }) => after),
    );
    queries.push(
      `SELECT ${key}, * FROM ${t} ORDER BY 1`,
      ...indexes.map(
        ({ search }) =>
          `SELECT id, score, n, body FROM (${search}) JOIN ${t} ON ${t}.${key} = id ORDER BY id`,
      ),
    );
  });
  return { script: script.filter(Boolean).join(';\n'), queries };
}

async function cli(...args: string[]): Promise<void> {
  const { code, stderr } = await runHere(args);
  expect(code, stderr).toBe(0);
}

test.each(seeds(1))('schema %i', { timeout: 180_000 }, async (seed) => {
  const random = createRandom(seed);
  const { script, queries } = drawSchema(random);
  const site = new Site();
  const config = { ...LISTEN, engine: EARLIER_FILE, extraEngines: ['sqlite'] } as const;
  const { client: db, url } = await site.begin({}, config);
  await db.batch(script);
  function results(): Promise<unknown[]> {
    const all = [...queries, 'PRAGMA integrity_check'];
    return Promise.all(all.map(async (sql) => [sql, (await db.queryRaw(sql)).rows]));
  }
  async function reimport(name: string, ...flags: string[]): Promise<void> {
    await cli('export', site.path(name), ...flags, url!);
    await cli('import', site.path(name), '--existing', 'replace', url!);
  }
  const steps: Record<string, () => Promise<unknown>> = {
    compact: () => cli('compact', url!),
    file: () => reimport('out.db'),
    dump: () => reimport('out.sql'),
    directory: () => reimport('out/', '--format', seed % 2 ? 'jsonl' : 'csv'),
    engine: () => db.cluster.switchEngine(`sqlite/${CURRENT_VERSION}`),
    async restore() {
      const { index } = await db.backups.flush();
      await db.execute('DELETE FROM t0');
      await db.backups.restore({ index });
    },
  };
  const expected = await results();
  for (const name of random.shuffle(Object.keys(steps))) {
    await steps[name]!();
    expect(await results(), name).toEqual(expected);
  }
});

const KEYLESS = "CREATE TABLE docs (body); INSERT INTO docs (rowid, body) VALUES (7, 'apple')";

function rowidAt(db: Client): Promise<unknown> {
  return db.queryValue('SELECT rowid FROM docs');
}

test.each([{ engine: 'sqljs' }, { engine: EARLIER_FILE }] as const)(
  'VACUUM keeps rowids on every engine (%#)',
  async (config) => {
    const { client: db } = await new Site().start('node', undefined, config);
    await db.batch(KEYLESS);
    await db.execute('VACUUM');
    expect(await rowidAt(db)).toBe(7);
  },
);
