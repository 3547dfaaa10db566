/** Generates call sequences for a driver. They use connection `$.a`, and on a file also a second one, `$.b`. */
import { createRandom, type Random } from '../../../../../src/tools/simulator/virtual/random.ts';
import { type Driver, opener, type Program, type Storage } from './harness.ts';

const SCHEMA = `
CREATE TABLE parent (id INTEGER PRIMARY KEY, name TEXT UNIQUE, v);
CREATE TABLE child (
  id INTEGER PRIMARY KEY AUTOINCREMENT,
  parent REFERENCES parent ON DELETE CASCADE ON UPDATE SET NULL,
  v CHECK (v IS NOT 3)
);
CREATE TABLE late (parent REFERENCES parent DEFERRABLE INITIALLY DEFERRED, v NUMERIC);
CREATE TABLE keyed (id, v REAL NOT NULL DEFAULT 1, PRIMARY KEY (id)) WITHOUT ROWID;
CREATE TABLE typed (id INTEGER PRIMARY KEY, v INT) STRICT;
CREATE TABLE audit (v);
CREATE TABLE fixed (id INTEGER PRIMARY KEY, v);
INSERT INTO parent VALUES (1, 'one', 1.5), (2, 'two', x'02');
INSERT INTO fixed VALUES (1, 'a'), (2, 2.0), (3, NULL), (4, x''), (5, 9007199254740993), (6, 6);`;

const TABLES = ['parent', 'child', 'late', 'keyed', 'typed', 'audit'];

/** Without `-0`, which an original with SQLite 3.55 stores differently (docs/engines.md#negative-zero). */
const VALUES = String.raw`
null | 0 | -1 | 1 | 2 | 3 | -7 | 1.5 | 2 ** 31 | 2 ** 53 - 1 | 2 ** 53 | 1e300 | 5e-324 | NaN | Infinity | -Infinity |
1n | 4n | 2n ** 53n + 1n | 2n ** 62n | 1n - 2n ** 63n | '' | 'one' | '2' | '1e2' | "it's" | 'a\0b' | 'é😀' | '\ufeffx' |
'\ud800' | 'é'.repeat(40) | 'x'.repeat(9000) | Buffer.alloc(0) | Buffer.from([0, 255]) | Buffer.alloc(40, 7) |
new Uint8Array([1, 2, 3]).subarray(1) | new Uint16Array([258])`
  .split('|')
  .map((value) => value.trim());

/** Some drivers reject each of these. */
const DOUBTFUL_VALUES = ['undefined', 'true', '2n ** 63n', 'new Date(0)', 'Symbol()', '() => 1'];

const CONFLICTS = ['', '', '', 'OR IGNORE', 'OR REPLACE', 'OR FAIL', 'OR ROLLBACK', 'OR ABORT'];

/** `#` is a small key, `%` any value, `~` a conflict clause, and `§` a table with a column `v`. */
const WRITES = [
  'INSERT ~ INTO parent VALUES (#, %, %)',
  'INSERT ~ INTO parent (name) VALUES (%), (%) RETURNING id, name',
  'INSERT INTO parent VALUES (#, NULL, %) ON CONFLICT (id) DO UPDATE SET v = excluded.v RETURNING *',
  'INSERT ~ INTO child (parent, v) VALUES (#, %), (#, #)',
  'INSERT INTO late VALUES (#, %)',
  'INSERT ~ INTO keyed VALUES (#, %), (%, #)',
  'INSERT ~ INTO typed VALUES (#, %)',
  'INSERT INTO audit SELECT v FROM § LIMIT 3',
  'UPDATE ~ parent SET id = # WHERE id = #',
  'UPDATE ~ parent SET name = %',
  'UPDATE ~ § SET v = %',
  'UPDATE ~ child SET v = id RETURNING v',
  'DELETE FROM parent WHERE id = #',
  'DELETE FROM § WHERE v = % RETURNING v',
  'DELETE FROM §',
  'WITH doomed (id) AS (VALUES (#), (#)) DELETE FROM child WHERE id IN doomed',
  'INSERT INTO scratch VALUES (%)',
  'INSERT INTO scratch SELECT v FROM § LIMIT 2',
  'INSERT INTO audit SELECT v FROM scratch LIMIT 2',
  'INSERT INTO extra (v) VALUES (%)',
];

/** A program has only one of these. FTS5's deferred inner writes reach the counters at another time on a file. */
const EXCLUSIVE_WRITES = [
  'INSERT INTO search VALUES (%)',
  'INSERT INTO audit VALUES (last_insert_rowid()), (changes())',
];

/** A replicated database refuses these. */
const MEMORY_WRITES = ['INSERT INTO audit VALUES (same(%))', 'UPDATE § SET v = fails(v)'];

const READS = [
  'SELECT * FROM §',
  'SELECT v, typeof(v), quote(v) FROM § ORDER BY 3',
  'SELECT % AS a, typeof(%) AS b, hex(%) AS c',
  'SELECT * FROM parent WHERE id = #',
  'SELECT p.id, c.id, c.v, 1 AS "2" FROM parent p LEFT JOIN child c ON c.parent = p.id ORDER BY 1, 2',
  'SELECT count(*), max(v) FROM § WHERE v > %',
  'SELECT last_insert_rowid(), changes(), total_changes()',
  'SELECT "quoted" AS a',
  'SELECT json(%) AS a',
  'SELECT * FROM scratch',
  'SELECT * FROM extra',
  'SELECT * FROM names',
  "SELECT rowid FROM search WHERE search MATCH 'one OR x*'",
  'SELECT * FROM sqlite_sequence',
  'SELECT type, name, sql FROM sqlite_schema ORDER BY name',
  'SELECT same(%) AS a, kind(%) AS b',
  'SELECT fails(v) AS a FROM §',
  'SELECT collect(quote(v)) AS a FROM §',
  'SELECT collect(id) OVER (ORDER BY id ROWS 1 PRECEDING) AS a FROM parent',
  'PRAGMA foreign_keys',
  'PRAGMA foreign_key_check(late)',
  'PRAGMA user_version',
  'PRAGMA defer_foreign_keys',
  'PRAGMA table_info(extra)',
  'PRAGMA integrity_check',
  'SELECT * FROM missing',
  'SELECT FROM',
];

const DDL = [
  'CREATE TABLE extra (id INTEGER PRIMARY KEY, v)',
  'CREATE TABLE IF NOT EXISTS extra AS SELECT id, v FROM parent',
  'ALTER TABLE extra ADD COLUMN w DEFAULT 5',
  'ALTER TABLE extra RENAME COLUMN w TO x',
  'ALTER TABLE extra DROP COLUMN w',
  'ALTER TABLE extra RENAME TO former',
  'DROP TABLE IF EXISTS former',
  'DROP TABLE extra',
  'REINDEX',
  'CREATE UNIQUE INDEX once ON audit (v)',
  'DROP INDEX IF EXISTS once',
  'CREATE VIEW names AS SELECT name FROM parent ORDER BY id',
  'CREATE VIRTUAL TABLE search USING fts5 (v)',
  'CREATE TEMP TABLE scratch (v)',
  'CREATE TEMP TABLE IF NOT EXISTS scratch AS SELECT v FROM parent',
  'DROP TABLE scratch',
  'CREATE TRIGGER logs AFTER INSERT ON parent BEGIN INSERT INTO audit VALUES (new.v); END',
  // Not in a cascade: there, SQLite 3.55 undoes the statement, and the originals' earlier versions do not.
  "CREATE TRIGGER guards BEFORE DELETE ON child WHEN old.v = 2 AND old.parent IN (SELECT id FROM parent) BEGIN SELECT RAISE(FAIL, 'kept'); END",
  "CREATE TRIGGER undoes AFTER INSERT ON late WHEN new.v = 1 BEGIN SELECT RAISE(ROLLBACK, 'undone'); END",
  'CREATE TRIGGER counts AFTER INSERT ON audit WHEN new.v IN (1, 2) BEGIN INSERT INTO audit VALUES (new.v + 1); END',
  'DROP TRIGGER logs',
];

const PRAGMAS = [
  ...[
    'foreign_keys',
    'recursive_triggers',
    'defer_foreign_keys',
    'ignore_check_constraints',
  ].flatMap((name) => [`PRAGMA ${name} = ON`, `PRAGMA ${name} = OFF`]),
  'PRAGMA user_version = 7',
  'PRAGMA user_version = -1',
];

const CONTROL = [
  ...[
    'BEGIN',
    'BEGIN',
    'BEGIN IMMEDIATE',
    'BEGIN EXCLUSIVE',
    'COMMIT',
    'COMMIT',
    'END',
    'ROLLBACK',
  ],
  ...['x', 'y'].flatMap((name) => [`SAVEPOINT ${name}`, `RELEASE ${name}`, `ROLLBACK TO ${name}`]),
];

const FUNCTIONS = `void (
  $.a.function('same', (value) => value),
  $.a.function('kind', (value) => value?.constructor.name ?? 'none'),
  $.a.function('fails', (value) => { if (typeof value === 'string') throw new URIError('text'); return 1; }),
  $.a.aggregate('collect', {
    start: () => [],
    step: (list, value) => [...list, String(value).slice(0, 9)],
    inverse: (list, value) => list.slice(1),
    result: (list) => list.join(),
  }))`;

const MODES: Readonly<Record<Driver, readonly string[]>> = {
  'better-sqlite3': ['pluck', 'raw', 'expand', 'safeIntegers'],
  'node-sqlite': [
    'setReadBigInts',
    'setReturnArrays',
    'setAllowBareNamedParameters',
    'setAllowUnknownNamedParameters',
  ],
  'bun-sqlite': ['safeIntegers'],
};

const INSPECTIONS: Readonly<Record<Driver, readonly string[]>> = {
  'better-sqlite3': ['columns()', 'reader', 'readonly', 'busy', 'source', 'toString()'],
  'node-sqlite': ['columns()', 'sourceSQL', 'expandedSQL'],
  'bun-sqlite': ['columnNames', 'declaredTypes', 'paramsCount', 'readonly', 'toString()'],
};

interface Query {
  /** A string literal. */
  readonly sql: string;
  /** Draws the source of an argument list. */
  args(): string;
}

export function generateProgram(
  driver: Driver,
  storage: Storage,
  seed: number,
  length: number,
): Program {
  const generator = new Generator(driver, storage, createRandom(`${driver} ${storage} ${seed}`));
  const isFile = storage === 'file';
  const setup = [
    opener(driver),
    `void ($.a = $.open(${isFile ? 'file' : "':memory:'"}), $.b = ${isFile ? '$.open(file)' : '$.a'})`,
    `void $.a.exec(${JSON.stringify(`PRAGMA journal_mode = WAL; ${SCHEMA}`)})`,
    FUNCTIONS,
    `void ($.inTransaction = () => $.a.${driver === 'node-sqlite' ? 'isTransaction' : 'inTransaction'})`,
    'void ($.statements = [], $.iterators = [])',
    'void ($.endIterators = () => $.iterators.splice(0).forEach((each) => each.return()))',
    'void ($.close = () => { $.endIterators(); $.a.close(true); $.b.close(true); })',
  ];
  const calls = Array.from({ length }, () => generator.calls()).flat();
  const dump = TABLES.map((table) => `$.b.prepare('SELECT quote(v) FROM ${table}').all()`);
  const end = ['$.endIterators()', "void $.a.exec('COMMIT')", '$.inTransaction()', ...dump];
  return { name: `seed ${seed}`, driver, setup: setup.length, calls: [...setup, ...calls, ...end] };
}

class Generator {
  readonly #driver: Driver;
  readonly #storage: Storage;
  readonly #random: Random;
  readonly #writes: readonly string[];
  /** The queries of `$.statements`. */
  readonly #kept: Query[] = [];

  constructor(driver: Driver, storage: Storage, random: Random) {
    this.#driver = driver;
    this.#storage = storage;
    this.#random = random;
    // Node.js has an older SQLite, which flushes FTS5 at other times.
    const exclusive = random.pick(EXCLUSIVE_WRITES.slice(driver === 'node-sqlite' ? 1 : 0));
    this.#writes = [...WRITES, exclusive, ...(storage === 'file' ? [] : MEMORY_WRITES)];
  }

  calls(): string[] {
    const random = this.#random;
    const choices: [weight: number, draw: () => string | string[]][] = [
      [10, () => this.#once('$.a', this.#writes)],
      [8, () => this.#once('$.a', READS)],
      [4, () => [this.#script(CONTROL), '$.inTransaction()']],
      [3, () => this.#script(DDL)],
      [2, () => this.#script(PRAGMAS)],
      [
        1,
        () => this.#script(CONTROL, DDL, ['DELETE FROM late', 'SELECT 1', '-- comment'], CONTROL),
      ],
      [1, () => this.#queryOnly()],
      [2, () => this.#keep()],
      [6, () => this.#reuse()],
      [1, () => this.#iterate()],
      [
        2,
        () => ['$.iterators.at(-1)?.next()', ...(random.chance(0.5) ? ['$.endIterators()'] : [])],
      ],
      [2, () => (this.#driver === 'node-sqlite' ? this.#tagged() : this.#transaction(2))],
      [2, () => this.#once('$.b', [READS[0]!, READS[3]!, 'PRAGMA user_version'])],
      // SQLite refuses a write from an outdated snapshot, where Quorlite replays the transaction.
      [
        1,
        () => `($.endIterators(), $.inTransaction() || ${this.#once('$.b', WRITES.slice(0, 7))})`,
      ],
    ];
    const draws = choices.flatMap(([weight, draw]) => new Array<typeof draw>(weight).fill(draw));
    return [random.pick(draws)()].flat();
  }

  #script(...lists: (readonly string[])[]): string {
    const sql = JSON.stringify(lists.map((list) => this.#random.pick(list)).join(';\n'));
    const call =
      lists.length === 1 && this.#random.chance(0.4)
        ? `$.a.prepare(${sql}).run()`
        : `${this.#driver === 'bun-sqlite' ? '' : 'void '}$.a.exec(${sql})`;
    // In the originals, an iterator over the same table would continue with other columns' values.
    return sql.includes('DROP COLUMN') ? `($.endIterators(), ${call})` : call;
  }

  #once(connection: string, templates: readonly string[]): string {
    const template = this.#random.pick(templates);
    const query = this.#query(template);
    const prepare = this.#driver === 'bun-sqlite' && this.#random.chance(0.5) ? 'query' : 'prepare';
    const returnsRows = /^SELECT|^PRAGMA|RETURNING/.test(template);
    return this.#execute(`${connection}.${prepare}(${query.sql})`, query, returnsRows);
  }

  #execute(statement: string, query: Query, returnsRows: boolean): string {
    const readers = ['all', 'all', 'iterate'];
    // The originals can return a row of a write that then fails its foreign key check. Quorlite throws.
    if (!query.sql.includes('RETURNING')) readers.push('get');
    if (this.#driver === 'bun-sqlite') readers.push('values', 'raw');
    const method = this.#random.chance(returnsRows ? 0.9 : 0.1)
      ? this.#random.pick(readers)
      : 'run';
    const call = `${statement}.${method}(${query.args()})`;
    if (method !== 'iterate') return call;
    // A loop ends its iterator after an error, except for one from `next()`.
    return `((rows) => { try { return [...rows]; } finally { rows.return(); } })(${call})`;
  }

  #queryOnly(): string[] {
    const [on, off] = ['ON', 'OFF'].map((value) => this.#script([`PRAGMA query_only = ${value}`]));
    return [on!, this.#once('$.a', this.#writes), off!];
  }

  #keep(): string {
    const query = this.#query(this.#random.pick([...this.#writes, ...READS]));
    return `void ($.statements[${this.#kept.push(query) - 1}] = $.a.prepare(${query.sql}))`;
  }

  #reuse(): string {
    const random = this.#random;
    if (this.#kept.length === 0) return this.#keep();
    const query = random.pick(this.#kept);
    const statement = `$.statements[${this.#kept.indexOf(query)}]?`;
    if (random.chance(0.2))
      return `void ${statement}.${random.pick(MODES[this.#driver])}(${random.chance(0.7)})`;
    if (random.chance(0.2)) return `${statement}.${random.pick(INSPECTIONS[this.#driver])}`;
    const call = this.#execute(
      statement.slice(0, -1),
      query,
      /SELECT|PRAGMA|RETURN/.test(query.sql),
    );
    return `${statement.slice(0, -1)} && ${call}`;
  }

  /**
   * A write on a file may first read the remaining rows of every open iterator. These then neither see later changes nor
   * lock the schema, so there an iterator reads a constant table and ends before any DDL or rollback.
   */
  #iterate(): string[] {
    const random = this.#random;
    const isFile = this.#storage === 'file';
    const table = isFile ? 'fixed' : random.pick(['fixed', ...TABLES]);
    const unsafe = this.#driver === 'better-sqlite3' && random.chance(0.7);
    const next = '$.iterators.at(-1)?.next()';
    const calls = [
      ...(unsafe ? ['void $.a.unsafeMode()'] : []),
      `void $.iterators.push($.a.prepare('SELECT quote(v) FROM ${table}').iterate())`,
      next,
    ];
    if (!isFile) return calls;
    const write = (): string => this.#once('$.a', ['INSERT INTO parent (v) VALUES (%)']);
    const control = this.#script(['BEGIN', 'COMMIT', 'SAVEPOINT x', 'RELEASE x']);
    return [...calls, write(), next, control, write(), next, '$.endIterators()'];
  }

  #transaction(depth: number): string {
    const random = this.#random;
    const steps = [this.#once('$.a', this.#writes), this.#once('$.a', READS)];
    if (depth > 0 && random.chance(0.5)) steps.splice(1, 0, this.#transaction(depth - 1));
    const attempts = steps.map((step) =>
      random.chance(0.5) ? step : `(() => { try { return ${step}; } catch (e) { return e; } })()`,
    );
    const end = random.chance(0.25) ? "throw new URIError('undo')" : 'return results';
    const variant = random.pick(['', '', '.deferred', '.immediate', '.exclusive']);
    return `$.a.transaction(() => { const results = [${attempts.join(', ')}]; ${end}; })${variant}()`;
  }

  #tagged(): string {
    const template = this.#expand(this.#random.pick([...this.#writes, ...READS]));
    const sql = template.replace(/[#%]/g, (kind) => `\${${this.#value(kind)}}`);
    const method = this.#random.pick(['run', 'all', sql.includes('RETURNING') ? 'all' : 'get']);
    return `[($.tags ??= $.a.createTagStore(3)).${method}\`${sql}\`]`;
  }

  #expand(template: string): string {
    const random = this.#random;
    return template.replace('~', random.pick(CONFLICTS)).replace('§', random.pick(TABLES));
  }

  #query(template: string): Query {
    const random = this.#random;
    const prefix = random.pick(['?', '?', '?', '?N', '$', ':', '@']);
    const kinds: string[] = [];
    const sql = this.#expand(template).replace(/[#%]/g, (kind) => {
      const number = kinds.push(kind);
      return prefix === '?' ? '?' : prefix === '?N' ? `?${number}` : `${prefix}p${number}`;
    });
    return { sql: JSON.stringify(sql), args: () => this.#args(prefix, kinds) };
  }

  #args(prefix: string, kinds: readonly string[]): string {
    const random = this.#random;
    const values = kinds.map((kind) => this.#value(kind));
    if (random.chance(0.03)) values.pop();
    if (random.chance(0.03)) values.push('1');
    const isNamed = prefix !== '?' && (prefix !== '?N' || this.#driver === 'better-sqlite3');
    if (values.length === 0 || isNamed === random.chance(0.05))
      return random.chance(this.#driver === 'node-sqlite' ? 0.03 : 0.3)
        ? `[${values}]`
        : `${values}`;
    const start = random.chance(this.#driver === 'better-sqlite3' ? 0.03 : 0.5) ? prefix[0] : '';
    const stem = prefix.startsWith('?') ? '' : 'p';
    return `{ ${values.map((value, at) => `'${start}${stem}${at + 1}': ${value}`).join(', ')} }`;
  }

  #value(kind: string): string {
    const random = this.#random;
    if (random.chance(0.015)) return random.pick(DOUBTFUL_VALUES);
    return random.pick(kind === '#' ? ['1', '1', '2', '2', '3', '4', '5n'] : VALUES);
  }
}
