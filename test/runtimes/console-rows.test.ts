/** Rows filtered, added, edited and deleted in the console, while others write too. */
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { type Console, looksGood, personAt, startConsole } from './console-kit.ts';
import { INSTALLED, type Page, WAIT_MS } from './demo-kit.ts';

const ODD = '"a ""b""?; <i>"';
const WIDE = Array.from({ length: 300 }, (_, i) => `c${i} DEFAULT ${i}`);

describe.skipIf(!INSTALLED)(
  'rows in the console (needs the packages of test/runtimes)',
  { timeout: 2 * WAIT_MS },
  () => {
    let served: Console;
    let page: Page;
    const { named, press, follow, shows, texts } = personAt(() => page);

    beforeAll(async () => {
      served = await startConsole();
      await served.client.batch(`
        CREATE TABLE books (id INTEGER PRIMARY KEY, title TEXT NOT NULL COLLATE NOCASE, pages, note TEXT DEFAULT 'new');
        WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 250)
        INSERT INTO books SELECT i, 'Book ' || i, i, CASE i WHEN 200 THEN '5%' WHEN 201 THEN '' END FROM n;
        CREATE TABLE ${ODD} (k BLOB, n INTEGER, "it's ?" TEXT, "__proto__", half AS (n / 2), PRIMARY KEY (n, k)) WITHOUT ROWID;
        CREATE TABLE raw (rowid, lines, bad, nul, large, r, inf, empty);
        INSERT INTO raw VALUES (7, 'a' || char(13, 10), CAST(x'ff41' AS TEXT), char(65279, 0, 65), zeroblob(70000), 0.1 + 0.2, -9e999, '');
        CREATE TABLE wide (${WIDE.join()});
        CREATE VIRTUAL TABLE words USING fts5(body);
        CREATE VIEW titles AS SELECT title FROM books`);
      await served.caughtUp();
      page = await served.open('tables', 2);
    }, WAIT_MS);
    afterAll(() => served?.close());
    afterEach(() => {
      expect(served.complaints.splice(0)).toEqual([]);
    });

    const type = (column: string, text: string) =>
      named('textbox', `Value of ${column}`).fill(text);
    const choose = (label: string, option: string) => named('combobox', label).selectOption(option);
    const stored = async (sql: string) =>
      (await served.client.query(sql)).map((row) => Object.values(row));
    const ids = () => texts('.grid td:nth-child(2)');
    async function open(table: string, kind = ''): Promise<void> {
      await follow(table + kind);
      await texts('.table-main h2').toEqual([table]);
    }
    async function run(...buttons: string[]): Promise<void> {
      await press(...buttons);
      await texts('dialog, [aria-busy="true"]').toEqual([]);
    }
    async function filter(column: string, operator: string, value?: string): Promise<void> {
      await choose('Column', column);
      await choose('Comparison', operator);
      if (value !== undefined) await named('textbox', 'Value').fill(value);
      await press('Filter');
    }

    test('filters combine, persist across sorting and paging, and carry over to the SQL view', async () => {
      await open('books');
      await filter('pages', '>', '148');
      await ids().toContain('149');
      await press('pages');
      await page.locator('[aria-sort="ascending"]').waitFor();
      await press('pages');
      await ids().toContain('250');
      await looksGood(page, 'filtered');
      await press('Next page');
      await ids().toEqual(['150', '149']);
      await filter('note', 'is not NULL');
      await ids().toEqual(['201', '200']);
      await filter('note', 'contains', '%');
      await ids().toEqual(['200']);
      await press('Remove filter note contains %');
      await filter('note', '=', '');
      await ids().toEqual(['201']);
      await press('Open in SQL', 'Run');
      await texts('.result td:nth-child(3)').toEqual(['Book 201']);
      await follow('Tables');
    });

    test('edits handle odd names, blob and 64-bit keys, NULL and empty strings, and preview their statement', async () => {
      await open('a "b"?; <i>');
      const all = `SELECT hex(k), quote(n), "it's ?", quote("__proto__"), quote(half) FROM ${ODD}`;
      await press('Add a row');
      await type('k', '0g');
      await type('n', '9223372036854775808');
      await texts('.cell-field p').toEqual([
        expect.stringContaining('hexadecimal'),
        'The integer exceeds 64 bits.',
      ]);
      expect(await named('button', 'Show statement').isDisabled()).toBe(true);
      expect(await named('textbox', 'Value of half').count()).toBe(0);
      await type('k', '00 FF');
      await type('n', '9223372036854775807');
      await choose("Type of it's ?", 'text');
      await type('__proto__', '5');
      await choose('Type of __proto__', 'real');
      await press('Show statement');
      await texts('.statement').toEqual([
        `INSERT INTO ${ODD} ("k", "n", "it's ?", "__proto__")\nVALUES (x'00ff', 9223372036854775807, '', 5.0);`,
      ]);
      expect(await stored(all)).toEqual([]);
      await run('Run');
      expect(await stored(all)).toEqual([
        ['00FF', '9223372036854775807', '', '5.0', '4611686018427387903'],
      ]);
      await press('Open row 1', 'Edit');
      await choose("Type of it's ?", 'null');
      await type('n', '-9223372036854775808');
      await type('__proto__', '6');
      await run('Show statement', 'Run');
      expect(await stored(all)).toEqual([
        ['00FF', '-9223372036854775808', null, '6.0', '-4611686018427387904'],
      ]);
      await run('Open row 1', 'Delete', 'Run');
      await shows('No rows.');
    });

    test('a concurrent change is never overwritten silently', async () => {
      const other = (set: string) => served.client.execute(`UPDATE books SET ${set} WHERE id = 1`);
      const first = 'SELECT title, pages FROM books WHERE id = 1';
      await open('books');
      await press('Open row 1', 'Edit');
      await type('title', "Emma's");
      await other("title = 'BOOK 1'");
      await press('Show statement', 'Run');
      await shows('title is now: BOOK 1');
      expect(await stored(first)).toEqual([['BOOK 1', 1]]);
      await looksGood(page, 'row form');
      await other('pages = 77');
      await run('Show statement', 'Run');
      expect(await stored(first)).toEqual([["Emma's", 77]]);
      await other('pages = 76');
      await press('Open row 1', 'Delete');
      await shows('pages is now: 76');
      await looksGood(page, 'row statement');
      await other('pages = 78');
      await press('Run');
      await shows('pages is now: 78');
      await served.client.execute('DELETE FROM books WHERE id = 1');
      await press('Run');
      await shows('This row no longer exists');
      await run('Close');
    });

    test('a rejected row can be corrected, and a row whose response is lost is added once', async () => {
      await open('books');
      await press('Add a row', 'Show statement', 'Run');
      await shows('NOT NULL constraint failed');
      await press('Back');
      await type('title', 'Once');
      await page.evaluate(`{
        const real = fetch;
        globalThis.fetch = async (url, init) => {
          const answer = await real(url, init);
          if (!String(url).endsWith('/txn')) return answer;
          globalThis.fetch = real;
          throw new TypeError('lost');
        };
        undefined;
      }`);
      await run('Show statement', 'Run', 'Retry');
      expect(await stored("SELECT note FROM books WHERE title = 'Once'")).toEqual([['new']]);
    });

    test('values that a form cannot represent stay unchanged and cause no conflict', async () => {
      const rest = 'SELECT rowid, hex(bad), hex(nul), length(large), r, inf, empty FROM raw';
      const before = await stored(rest);
      await open('raw');
      await press('Open row 1', 'Edit');
      await type('lines', 'a\nb');
      await texts('role=alert').toEqual([]);
      await run('Show statement', 'Run');
      expect(await stored('SELECT lines FROM raw')).toEqual([['a\r\nb']]);
      expect(await stored(rest)).toEqual(before);
    });

    test('tables with 300 columns and full-text tables are editable, and views are not', async () => {
      for (const [table, kind] of [
        ['wide', ''],
        ['words', ' virtual'],
      ] as const) {
        await open(table, kind);
        await run('Add a row', 'Show statement', 'Run');
        await run('Open row 1', 'Delete', 'Run');
        await shows('No rows.');
      }
      await open('titles', ' view');
      expect(await named('button', 'Add a row').count()).toBe(0);
      await press('Open row 1');
      await texts('dialog button').toEqual(['']);
    });
  },
);
