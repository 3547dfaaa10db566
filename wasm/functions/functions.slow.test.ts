import { createHash } from 'node:crypto';
import { RE2JS } from 're2js';
import { describe, expect, test } from 'vitest';
import { checkFunctions } from '../../src/config/functions.ts';
import {
  AMPLE,
  all,
  CommandHost,
  command,
  failure,
  generator,
  limits,
} from '../../test/support/conformance/engine-support.ts';
import type { Budget, Engine, EngineLimits, SqlValue } from '../engine.ts';
import { loadSqliteEngine } from '../load/node.ts';
import { loadSqljsEngine } from '../load/sqljs-node.ts';
import { createMemoryPageStore } from '../page-store/memory.ts';
import { PATTERN_LIMITS } from './patterns.ts';

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

/** Every request gets other bytes. */
class CountingHost extends CommandHost {
  draws = 0;

  override random(out: Uint8Array): void {
    out.set(
      createHash('sha512')
        .update(`${this.draws++}`)
        .digest()
        .subarray(0, out.length),
    );
  }
}

function open(engine: Engine, changed: Partial<EngineLimits> = {}) {
  const host = new CountingHost();
  const store = createMemoryPageStore({ maxBytes: 2 ** 28 });
  const writer = engine.openWriter(store, host, limits(changed));
  writer.featureLevel = 3;
  const rows = (sql: string, params: SqlValue[] = [], budget: Budget = AMPLE): SqlValue[][] =>
    command(writer, () => all(writer, sql, params), budget);
  const value = (expression: string, ...params: SqlValue[]): SqlValue =>
    rows(`SELECT ${expression}`, params)[0]![0]!;
  function steps(sql: string, ...params: SqlValue[]): number {
    writer.beginCommand(AMPLE);
    all(writer, sql, params);
    return writer.endCommand().steps;
  }
  return { host, store, writer, rows, value, steps };
}

const numbers = (count: number): string =>
  `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${count})`;

describe.each([
  ['sqlite', loadSqliteEngine()],
  ['sqljs', loadSqljsEngine()],
])('%s', (_, engine) => {
  const { rows, value, writer } = open(engine);

  test.each<[string, SqlValue]>([
    [`'abc' REGEXP 'b'`, 1],
    [`'abc' REGEXP '^b'`, 0],
    [`'abc' NOT REGEXP 'B'`, 1],
    [`'ÄΣ𐐀' REGEXP '(?i)^äς𐐨$'`, 1],
    [`'漢' REGEXP '^\\p{Han}$'`, 1],
    [`'🦊' REGEXP '^.$'`, 1],
    [`12.5 REGEXP '^\\d+\\.5$'`, 1],
    [`x'' REGEXP ''`, 1],
    [`'a' || char(0) || 'b' REGEXP 'b'`, 1],
    [`NULL REGEXP 'a'`, null],
    [`'a' REGEXP NULL`, null],
    [`regexp_like('abc', 'c$')`, 1],
    [`regexp_substr('é 2021 x', '\\d+')`, '2021'],
    [`regexp_substr('abc', '\\d+')`, null],
    [`regexp_substr('abc', '')`, ''],
    [`regexp_capture('é=ü', '(.)=(.)', 2)`, 'ü'],
    [`regexp_capture('é=ü', '(.)=(.)', 1.0)`, 'é'],
    [`regexp_capture('a', '(a)|(b)', 2)`, null],
    [`regexp_replace('a1 b22', '([a-z])(\\d+)', '$2$$\${1}0[$0]')`, '1$a0[a1] 22$b0[b22]'],
    [`regexp_replace('é🦊', '', '-')`, '-é-🦊-'],
    [`regexp_replace('a', '(a)|(b)', '<$2>')`, '<>'],
    [`regexp_replace('', 'a', 'b')`, ''],
    [`regexp_replace('a', 'a', NULL)`, null],
    [`hex(regexp_replace(x'ff61fe', 'a', 'b'))`, 'FF62FE'],
    [`unicode_upper('straße ǆ ΐ')`, 'STRASSE Ǆ \u0399\u0308\u0301'],
    [`unicode_lower('ΟΔΟΣ Σ ΑΣ.Α İ')`, 'οδος σ ασ.α i\u0307'],
    [`casefold('Straße ΟΔΟΣ ẞ ﬁ')`, 'strasse οδοσ ss fi'],
    // Both were added in Unicode 17.
    [`unicode(casefold(char(0xa7ce))) || ' ' || (char(0xa7ce) REGEXP '(?i)\\x{a7cf}')`, '42959 1'],
    [`hex(unicode_upper(x'61ffc3eda080c08162'))`, '41FFC3EDA080C08142'],
    ['casefold(12)', '12'],
    ['casefold(NULL)', null],
    ['sha256(NULL)', null],
  ])('%s', (expression, expected) => {
    expect(value(expression)).toEqual(expected);
  });

  test('sha256 hashes the bytes of blobs, text and numbers', () => {
    const large = new Uint8Array(2_000_000).map((_, i) => i % 251);
    for (const data of ['', 'é', new Uint8Array(0), large, 12]) {
      const hash = createHash('sha256').update(typeof data === 'number' ? `${data}` : data);
      expect(value('sha256(?)', data)).toEqual(new Uint8Array(hash.digest()));
    }
  });

  test.each([
    `'a' REGEXP '('`,
    `'a' REGEXP '(a)\\1'`,
    `'a' REGEXP '(?=a)'`,
    `'a' REGEXP x'ff'`,
    `'a' REGEXP '${'a'.repeat(PATTERN_LIMITS.bytes + 1)}'`,
    `'a' REGEXP '${'.'.repeat(PATTERN_LIMITS.operators + 1)}'`,
    `'a' REGEXP '${'\\pL'.repeat(PATTERN_LIMITS.wideClasses + 1)}'`,
    `'a' REGEXP '${'a{0,1000}'.repeat(200)}'`,
    `'a' REGEXP '(?:${'a'.repeat(1000)}){1000}'`,
    `regexp_capture('a', '(a)', 2)`,
    `regexp_capture('a', '(a)', -1)`,
    `regexp_replace('a', 'a', '$1')`,
    `regexp_replace('a', 'a', '$')`,
    `regexp_replace('a', 'a', '\${0')`,
  ])('bad input %# fails only the statement', (expression) => {
    expect(failure(() => value(expression))).toMatchObject({ kind: 'sql', code: 1 });
    expect(value(`'a' REGEXP 'a'`)).toBe(1);
  });

  test('results are limited like other values', () => {
    const small = open(engine, { valueBytes: 100_000 });
    for (const [expression, text] of [
      ["regexp_replace(?1, '.', ?1)", 'a'.repeat(1000)],
      ['unicode_upper(?)', 'ΐ'.repeat(40_000)],
    ]) {
      expect(failure(() => small.value(expression!, text!)).codeName).toBe('SQLITE_TOOBIG');
    }
  });

  test('searches agree with the unmodified library', () => {
    const random = generator(7);
    const pick = (list: readonly string[]): string => list[random(list.length)]!;
    const atoms = ['a', 'b', 'é', '.', '\\b', '^', '$', '[ab]', '(a|b)', '(?i:A)', 'ab'.repeat(9)];
    const repeats = ['', '', '', '*', '+', '?', '*?', '{0,60}', '|'];
    for (let i = 0; i < 300; i++) {
      const pattern = Array.from({ length: 1 + random(4) }, () => pick(atoms) + pick(repeats)).join(
        '',
      );
      const text = Array.from({ length: random(12) }, () =>
        pick(['a', 'b', 'é', ' ', atoms.at(-1)!]),
      ).join('');
      const plain = RE2JS.compile(pattern);
      const sql = "SELECT ?1 REGEXP ?2, regexp_replace(?1, ?2, '<$0>')";
      expect(rows(sql, [text, pattern]), `${pattern} on ${text}`).toEqual([
        [Number(plain.test(bytes(text))), plain.matcher(text).replaceAll('<$&>')],
      ]);
    }
  });

  test('a pattern that is exponential with backtracking takes linear steps', () => {
    const { steps } = open(engine);
    const [small, large] = [20_000, 200_000].map((count) =>
      steps("SELECT ? REGEXP '^(a|aa)+(a*)*b'", 'a'.repeat(count)),
    );
    expect(large! / small!).toBeGreaterThan(5);
    expect(large! / small!).toBeLessThan(11);
  });

  test.each([
    "? REGEXP '[ab]{500}c'",
    "regexp_replace(?, 'a*b|a', '')",
    "'a' REGEXP 'a' || i",
    'sha256(?)',
    'casefold(?)',
    'uuid4()',
    'uuid7()',
  ])('%s stops at the step limit and at the deadline', (expression) => {
    const { rows, store, host } = open(engine);
    const sql = `${numbers(5000)} SELECT count(${expression}) FROM (SELECT i, ?1 AS t FROM n)`;
    const perRow = sql
      .replace('count(?', 'count(t || i')
      .replace('(?)', '(t || i)')
      .replace('(?,', '(t || i,');
    const params = ['a'.repeat(20_000)];
    const budget = { ...AMPLE, steps: 250 };
    expect(rows(`${numbers(5000)} SELECT count(?1 || i) FROM n`, params, budget)).toEqual([[5000]]);
    expect(failure(() => rows(perRow, params, budget)).kind).toBe('steps');
    const reader = engine.openReaders(store, host, limits()).openReader();
    host.tickMs = 1;
    reader.setDeadline(250);
    expect(failure(() => all(reader, perRow, params)).kind).toBe('timeout');
  });

  test.each([3, 70])('cached patterns do not change the charge, with %i patterns', (count) => {
    const sql = `${numbers(3 * count)} SELECT sum('x1' REGEXP 'x{1,9}' || (i % ${count})) FROM n`;
    const warm = open(engine);
    const cold = warm.steps(sql);
    expect(warm.steps(sql)).toBe(cold);
    warm.steps(`${numbers(40)} SELECT sum('y' REGEXP i) FROM n`);
    expect(warm.steps(sql)).toBe(cold);
  });

  test('a command is charged once for compiling a pattern', () => {
    const { steps } = open(engine);
    const of = (count: number): number =>
      steps(`${numbers(count)} SELECT sum(i REGEXP '\\pL') FROM n`);
    expect(of(1)).toBeGreaterThan(50);
    expect(of(100) - of(1)).toBeLessThan(10);
  });

  test('UUIDs are valid and distinct, and depend only on the host', () => {
    const sql = `${numbers(2000)} SELECT uuid4(), uuid7() FROM n`;
    const [fresh, used] = [open(engine), open(engine)];
    used.rows(sql);
    used.host.draws = 0;
    const made = fresh.rows(sql) as [string, string][];
    expect(used.rows(sql)).toEqual(made);
    const time = fresh.host.wallMs().toString(16).padStart(12, '0');
    for (const [four, seven] of made) {
      expect(four).toMatch(/^[\da-f]{8}-[\da-f]{4}-4[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}$/);
      expect(seven).toMatch(/^[\da-f]{8}-[\da-f]{4}-7[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}$/);
      expect(seven.replace('-', '').slice(0, 12)).toBe(time);
    }
    expect(new Set(made.flat()).size).toBe(4000);
    const ordered = made.map(([, seven]) => seven);
    expect(ordered).toEqual(ordered.toSorted());
  });

  test('only deterministic functions are allowed in indexes and generated columns', () => {
    rows(
      `CREATE TABLE t (id DEFAULT (uuid7()), name CHECK (name REGEXP '^\\pL+$'), hash AS (sha256(name)))`,
    );
    rows('CREATE UNIQUE INDEX folded ON t (casefold(name))');
    rows("INSERT INTO t (name) VALUES ('Straße')");
    const codeOf = (sql: string): string => failure(() => rows(sql)).codeName;
    expect(codeOf("INSERT INTO t (name) VALUES ('STRASSE')")).toBe('SQLITE_CONSTRAINT_UNIQUE');
    expect(codeOf("INSERT INTO t (name) VALUES ('a1')")).toBe('SQLITE_CONSTRAINT_CHECK');
    expect(codeOf('CREATE INDEX i ON t (uuid4())')).toBe('SQLITE_ERROR');
    expect(codeOf('CREATE TABLE u (a, b AS (uuid7()))')).toBe('SQLITE_ERROR');
    expect(rows('PRAGMA integrity_check')).toEqual([['ok']]);
  });

  test('without extensions, nothing is registered or allocated', () => {
    const [without, withAll] = [false, true].map((hasExtensions) =>
      open(engine, { hasExtensions }),
    );
    const names = 'SELECT name FROM pragma_function_list WHERE NOT builtin AND name GLOB ?';
    for (const name of ['regexp*', 'uuid*', 'sha256', 'casefold', 'unicode_*']) {
      expect(without!.rows(names, [name])).toEqual([]);
      expect(withAll!.rows(names, [name])).not.toEqual([]);
    }
    expect(failure(() => without!.value('uuid4()')).message).toBe('no such function: uuid4');
    expect(failure(() => without!.rows('SELECT * FROM generate_series(1, 2)')).message).toBe(
      'no such table: generate_series',
    );
  });

  test('the option `functions` cannot replace a built-in function', () => {
    const names = all(writer, 'SELECT name FROM pragma_function_list').flat() as string[];
    expect(names.filter((name) => checkFunctions({ [name]: () => 1 }) === null)).toEqual([]);
  });
});

test('case mappings agree with the runtime on every character that it knows', () => {
  const { rows } = open(loadSqliteEngine());
  const points = Array.from({ length: 0x1f000 }, (_, point) => String.fromCodePoint(point));
  const known = points.filter((text) => /[^\p{Cn}\p{Cs}\p{Lo}\p{Co}]/u.test(text));
  // These letters got an upper-case form, or ceased to be cased, in Unicode 16 and 17.
  const stable = known.filter((text) => !'ƛɤꟓꟕʕ\u{1171e}'.includes(text));
  // The sigmas test the properties Cased and Case_Ignorable of the character beside them.
  const text = stable.map((one) => `${one}Σ a${one}Σ aΣ${one}a`).join(' ');
  const [lower, upper] = rows('SELECT unicode_lower(?1), unicode_upper(?1)', [text])[0] as string[];
  const differing = (ours: string, theirs: string): string[] => {
    const words = theirs.split(' ');
    return ours.split(' ').filter((word, i) => word !== words[i]);
  };
  expect(differing(lower!, text.toLowerCase())).toEqual([]);
  expect(differing(upper!, text.toUpperCase())).toEqual([]);
});

test('the frozen tables are unchanged', () => {
  const all = `${numbers(0x1f000)} SELECT group_concat(char(i), '') AS t FROM n`;
  const sql = `SELECT hex(sha256(casefold(t) || unicode_lower(t) || unicode_upper(t)
    || regexp_replace(t, '(?i)[^\\p{Lu}\\pN]+', ''))) FROM (${all})`;
  expect(open(loadSqliteEngine()).rows(sql)[0]![0]).toMatchInlineSnapshot(
    `"5210781442942108981AD5323D6A527998E6842B2B6DCEA37FC4C257F46A2FAF"`,
  );
});
