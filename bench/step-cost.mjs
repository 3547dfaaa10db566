/**
 * Searches for the statements that take the most time for each step of a write's budget. It generates statements for
 * every SQL function, operator and kind of table, with values of several kinds and sizes. Each runs under a small
 * budget, and the slowest run again under that of an ordinary write.
 *
 *   node bench/step-cost.mjs [--samples 4] [--sizes 16,1000,60000,2000000] [--seed 1] [--only REGEXP] [--top 15]
 */
import { parseArgs } from 'node:util';
import { isOutOfFuel } from '../dist/wasm/engine.js';
import { DEFAULT_ENGINE_LIMITS, FUEL_PER_STEP } from '../dist/wasm/limits.js';
import { loadSqliteEngine } from '../dist/wasm/load/node.js';
import { createMemoryPageStore } from '../dist/wasm/page-store/memory.js';

const { values: flags } = parseArgs({
  options: {
    samples: { type: 'string', default: '4' },
    sizes: { type: 'string', default: '16,1000,60000,2000000' },
    seed: { type: 'string', default: '1' },
    only: { type: 'string', default: '' },
    top: { type: 'string', default: '15' },
  },
});

const HOST = { wallMs: () => 0, monotonicMs: () => 0, random: (out) => out.fill(7) };
const LIMITS = { ...DEFAULT_ENGINE_LIMITS, valueBytes: 12 * 2 ** 20 };
const ROWS = 'WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c)';
/** An expression is repeated in each row, so that it takes most of the instructions. */
const REPEATS = 8;
const HARD_STEPS = 4000;

const list = (count, item) => Array.from({ length: Math.ceil(count) }, (_, i) => item(i));
const VALUES = {
  digits: (n) => '0'.repeat(n),
  letters: (n) => 'a'.repeat(n),
  spaces: (n) => ' '.repeat(n),
  accents: (n) => 'é'.repeat(n / 2),
  words: (n) => list(n / 6, (i) => `w${i % 9999}`).join(' '),
  array: (n) => `[${list(n / 4, () => '1.5')}]`,
  object: (n) => `{${list(n / 12, (i) => `"k${i}":1`)}}`,
  formats: (n) => '%f'.repeat(n / 2),
  blob: (n) => new Uint8Array(n).fill(0x3f),
  number: (n) => n,
  real: () => 1.2345e300,
  letter: () => 'a',
  path: () => '$[#-1]',
  like: () => `%${'a'.repeat(200)}b`,
  regexp: () => '(a|aa|0|\\pL){1,40}x',
  date: () => '2020-01-01',
};

/** `$a`, `$b` and `$c` are values that SQLite cannot treat as constants. */
const OPERATORS = [
  ...'|| -> ->> * / % + - & | << >> < <= > >= = <> IS AND OR LIKE GLOB REGEXP'
    .split(' ')
    .map((operator) => `$a ${operator} $b`),
  ...['-', '~', 'NOT '].map((operator) => `${operator}$a`),
  ...['INTEGER', 'REAL', 'NUMERIC', 'TEXT', 'BLOB'].map((type) => `CAST($a AS ${type})`),
  ...['NOCASE', 'RTRIM'].map((collation) => `$a = $b COLLATE ${collation}`),
  '$a BETWEEN $b AND $c',
  '$a IN ($b, $c, 1)',
  '($a, $b) < ($b, $c)',
  'CASE $a WHEN $b THEN 1 END',
  '(SELECT $a UNION SELECT $b)',
  '(SELECT count(*) + x FROM big)',
  '(SELECT v FROM big WHERE id = abs(random()) % 20000 + 0 * x)',
  '(SELECT count(*) FROM json_each($a))',
  '(SELECT max(fullkey) FROM json_tree($a))',
  '(SELECT sum(value) FROM generate_series(1, $a))',
  '(SELECT count(*) FROM documents($a))',
  "(SELECT count(*) FROM documents(iif(x, 'w*', 0)))",
  "(SELECT snippet(documents, 0, $a, $b, '', 64) FROM documents('w1*') ORDER BY rank)",
  '(SELECT count(*) FROM boxes WHERE low > $a)',
  "(SELECT count(*) FROM pragma_table_info(iif(x, 'big', 0)))",
  "(SELECT count(*) FROM pragma_integrity_check(iif(x, 'big', 0)))",
  "(SELECT count(*) FROM vector_top_k('nearest', json_array(x, 1, 2, 3), 10))",
];
const STATEMENTS = [
  'SELECT count(DISTINCT $a) FROM c',
  'SELECT $a FROM c ORDER BY 1, x DESC LIMIT 10',
  'SELECT count(*) FROM (SELECT $a FROM (SELECT x FROM c LIMIT 5000) GROUP BY 1, x)',
  'INSERT INTO plain SELECT $a FROM c',
  'REPLACE INTO indexed SELECT $a FROM c',
  'INSERT INTO documents SELECT $a FROM c',
  'INSERT INTO trigrams SELECT $a FROM c',
  'INSERT INTO boxes SELECT NULL, $a, $a FROM c',
];

const engine = loadSqliteEngine();
const store = createMemoryPageStore({ maxBytes: 2 ** 30 });
const setup = openWriter();
setup.exec(`
  CREATE TABLE plain (v); CREATE TABLE indexed (v NUMERIC UNIQUE);
  CREATE TABLE big (id INTEGER PRIMARY KEY, v);
  INSERT INTO big SELECT value, zeroblob(1000) FROM generate_series(1, 20000);
  CREATE VIRTUAL TABLE documents USING fts5(v);
  INSERT INTO documents SELECT group_concat('w' || id, ' ') FROM big GROUP BY id % 10;
  CREATE VIRTUAL TABLE trigrams USING fts5(v, tokenize = trigram);
  CREATE VIRTUAL TABLE boxes USING rtree(id, low, high);
  INSERT INTO boxes SELECT id, id, id FROM big;
  CREATE TABLE points (v F32_BLOB(4));
  INSERT INTO points SELECT vector32(json_array(id, id % 7, 1, 2)) FROM big`);
setup.prepare('CREATE INDEX nearest ON points (libsql_vector_idx(v))').step();
const functions = setup.rowsOf('SELECT DISTINCT name, type, narg FROM pragma_function_list');

let seed = Number(flags.seed);
const found = [];
let count = 0;
const values = new Map();
for (const { label, sql } of templates()) {
  if (!new RegExp(flags.only).test(label)) continue;
  const runs = flags.sizes.split(',').flatMap((size) => sample(label, sql, Number(size)));
  count += runs.length;
  if (runs.length > 0) found.push(slowestFirst(runs)[0]);
}
const median = slowestFirst(found)[found.length >> 1].microseconds;
const slowest = found.slice(0, 2 * flags.top).map((run) => ({
  ...run,
  microseconds: (1000 * execute(run, HARD_STEPS).ms) / HARD_STEPS,
}));
console.table(
  slowestFirst(slowest)
    .slice(0, Number(flags.top))
    .map(({ label, kinds, size, microseconds }) => ({
      statement: label.slice(0, 50),
      values: kinds.join(', '),
      bytes: size,
      'µs per step': Math.round(microseconds),
    })),
);
console.log(`${count} statements of ${found.length} forms; median form: ${Math.round(median)} µs`);

function templates() {
  const repeated = (label) => ({
    label,
    sql: `SELECT count(*) FROM c WHERE ${list(REPEATS, () => `typeof(${label}) <> ''`).join(' AND ')}`,
  });
  const calls = functions.flatMap(([name, type, args]) =>
    (args < 0 ? [1, 2, 3] : [args]).flatMap((length) => {
      const label = `"${name}"(${list(length, (i) => `$${'abc'[i % 3]}`)})`;
      if (type === 's') return [repeated(label)];
      return [
        { label, sql: `SELECT ${label} FROM c` },
        {
          label: `${label} OVER`,
          sql: `SELECT count(v) FROM (SELECT ${label} OVER (ROWS 100 PRECEDING) v FROM c)`,
        },
      ];
    }),
  );
  return [...calls, ...OPERATORS.map(repeated), ...STATEMENTS.map((sql) => ({ label: sql, sql }))];
}

/** Tries random kinds of values until enough of them are valid arguments. Equal values are often the slowest. */
function sample(label, sql, size) {
  const runs = [];
  for (let tries = 0; tries < 8 * flags.samples && runs.length < flags.samples; tries++) {
    const first = randomKind();
    const kinds = [first, tries % 2 ? first : randomKind(), randomKind()];
    const run = { label, sql, size, kinds: kinds.filter((_, i) => sql.includes(`$${'abc'[i]}`)) };
    const microseconds = measure(run);
    if (microseconds !== null) runs.push({ ...run, microseconds });
  }
  return runs;
}

/** Returns the time for each step, or null if the statement fails early. The budget grows with the size of the values. */
function measure(run) {
  const steps = 50 + Math.ceil(run.size / 2500);
  const { ms, used } = execute(run, steps);
  return used < 10 && ms < 10 ? null : (1000 * ms) / Math.min(steps, Math.max(10, used));
}

function execute({ sql, kinds, size }, steps) {
  const writer = openWriter();
  let start;
  try {
    const variable = (_, name) => `iif(x, ?${' abc'.indexOf(name)}, 0)`;
    const statement = writer.prepare(`${ROWS} ${sql.replace(/\$([abc])/g, variable)}`);
    for (const [i, kind] of kinds.entries()) statement.bind(i + 1, cachedValue(kind, size));
    writer.exec('BEGIN');
    writer.beginCommand({ steps, fuel: steps * FUEL_PER_STEP, memoryBytes: 60 * 2 ** 20 });
    start = performance.now();
    while (statement.step());
  } catch (error) {
    if (error.name !== 'SqlError' || (error.kind === 'crash' && !isOutOfFuel(error))) throw error;
    if (start === undefined) return { ms: 0, used: 0 };
  }
  const ms = performance.now() - start;
  const used = Math.max(writer.endCommand().steps, writer.usedFuel / FUEL_PER_STEP);
  return { ms, used };
}

function openWriter() {
  return Object.assign(engine.openWriter(store, HOST, LIMITS), { featureLevel: 4 });
}

function cachedValue(kind, size) {
  if (!values.has(kind + size)) values.set(kind + size, VALUES[kind](size));
  return values.get(kind + size);
}

function randomKind() {
  const kinds = Object.keys(VALUES);
  seed = (seed * 48271) % 2147483647;
  return kinds[seed % kinds.length];
}

function slowestFirst(runs) {
  return runs.sort((a, b) => b.microseconds - a.microseconds);
}
