import { expect, test } from 'vitest';
import { seededChooser } from '../../test/support/trio.ts';
import { SqlError } from '../../wasm/engine.ts';
import { DEFAULT_ENGINE_LIMITS } from '../../wasm/limits.ts';
import { loadSqliteEngine } from '../../wasm/load/node.ts';
import { createMemoryPageStore } from '../../wasm/page-store/memory.ts';
import { contentTableOf, fullTextOption, shadowTablesOf, sourceOf } from './full-text.ts';
import { foldCase, quotedName, quotedText } from './names.ts';

test.each([
  ["content='Other'", 'other'],
  ['cont = other', 'other'],
  ['content_rowid=id, c=[other]', 'other'],
  ["columnsize=0, content=''", null],
  ['/* content=drafts before */ content=people', 'people'],
  ["content='people' -- comment\n", 'people'],
  ['"content=a", tokenize="ascii tokenchars \'c=,)\'"', null],
  ["content='it''s'", "it's"],
])('fts5 (v, %s)', (options, table) => {
  expect(contentTableOf(`CREATE VIRTUAL TABLE i USING fts5 (v, ${options})`)).toBe(table);
});

test('content_rowid is not confused with content', () => {
  const sql = 'CREATE VIRTUAL TABLE i USING fts5 (v, content=t, content_r="id")';
  expect(fullTextOption(sql, 'content_rowid')).toBe('id');
});

test('generated definitions are read as SQLite reads them', () => {
  const host = { wallMs: () => 0, monotonicMs: () => 0, random() {} };
  const store = createMemoryPageStore({ maxBytes: 2 ** 24 });
  const db = loadSqliteEngine().openWriter(store, host, DEFAULT_ENGINE_LIMITS);
  function column(sql: string): string[] {
    const statement = db.prepareNext(sql, 0).statement!;
    const values: string[] = [];
    try {
      while (statement.step()) values.push(String(statement.column(0)));
    } finally {
      statement.finalize();
    }
    return values;
  }
  // Each table, and the index of each full-text table, contains only the table's number.
  const names = ['a', '\ufeffa', 'Ä', 'ä', "a'b", 'a"b', 'a, b)', 'content=a', '12', 'a b'];
  const indexes = names.map((name) => `${name}_x`);
  for (const [i, name] of names.entries()) {
    db.exec(`CREATE TABLE ${quotedName(name)} (v); INSERT INTO ${quotedName(name)} VALUES (${i})`);
    const index = quotedName(indexes[i]!);
    db.exec(`CREATE VIRTUAL TABLE ${index} USING fts5 (v); INSERT INTO ${index} VALUES (${i})`);
  }
  const choose = seededChooser(1);
  const pick = <T>(...items: T[]): T => items[choose(items.length)]!;
  const gap = () => pick('', ' ', ' ', '\n', '\ufeff', '/* content=a, */', '-- c=a)\n');
  const space = () => pick('', '', '', '', ' ', '  ', gap());
  const spell = (name: string) =>
    pick(name, name.toUpperCase(), quotedName(name), quotedText(name), `[${name}]`, `\`${name}\``);
  const option = () => pick('content', 'CONTENT', 'c', 'conte', 'content', '"content"');
  const other = () =>
    pick('content_rowid=rowid', 'content_=rowid', 'columnsize=0', 'prefix=2', '', 'detail=none');
  const args = (...items: string[]) => `(${items.map((item) => gap() + item + gap())})`;
  const modules = {
    fts5: () => {
      const content = `${option()}${space()}=${space()}${spell(pick(...names))}`;
      return pick(args('v', content, other()), args(other(), content, 'v'), args('v', other()));
    },
    fts5vocab: () =>
      args(spell(pick(...indexes)) + pick('', '', ' a'), spell('row'), ...pick([], [''])),
    rtree: () => args('id', 'x', 'y', pick('+content', '+"content=a"')),
  };
  const accepted = { fts5: 0, fts5vocab: 0, rtree: 0 };
  for (let round = 0; round < 900; round++) {
    const module = pick(
      'fts5',
      'fts5',
      'fts5',
      'fts5vocab',
      'fts5vocab',
      'rtree',
    ) as keyof typeof modules;
    const table = pick('i', 'uſing', 'using', 'x USING fts5 (content=a)');
    const given = `CREATE VIRTUAL TABLE ${spell(table)} ${gap()}USING ${gap()}${spell(module)}${gap()}${modules[module]()}`;
    const added = `FROM sqlite_schema WHERE type = 'table' AND rowid > ${column('SELECT max(rowid) FROM sqlite_schema')}`;
    db.exec('BEGIN');
    try {
      db.exec(given);
      const [name = '', ...shadows] = column(`SELECT name ${added} ORDER BY rootpage`);
      const [sql = ''] = column(`SELECT sql ${added} AND rootpage = 0`);
      const shown = column(`SELECT * FROM ${quotedName(name)}`);
      const source = sourceOf(sql);
      const wanted = shown.map((i) => (module === 'fts5' ? names : indexes)[Number(i)]!);
      expect(source === null ? [] : [foldCase(source)], given).toEqual(wanted.map(foldCase));
      expect(shadowTablesOf(name, sql), given).toEqual(
        expect.arrayContaining(shadows.map(foldCase)),
      );
      accepted[module]++;
    } catch (error) {
      if (!(error instanceof SqlError) || error.kind !== 'sql') throw error;
    }
    db.exec('ROLLBACK');
  }
  db.close();
  expect(Math.min(...Object.values(accepted))).toBeGreaterThan(50);
});
