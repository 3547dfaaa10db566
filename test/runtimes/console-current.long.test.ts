/** Tests that the console's views show the current state, despite broken objects, and without writing to the log. */

import { mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { keepPictures } from '../support/accessibility.ts';
import { INSTALLED, type Page, WAIT_MS } from '../support/demo-kit.ts';
import { type Console, personAt, startConsole, TOKEN } from './console-kit.ts';

/** For each view, an element that appears only once its requests have been served. */
const LOADED: { readonly [view: string]: string } = {
  Cluster: '.member',
  SQL: '.tree-name',
  Tables: '.table-main >> text=Emma',
  Schema: '.diagram-card',
  Import: '.view.import',
  Export: '.export option:text-is("books")',
  Live: '.view.live',
  Changes: 'text=No webhooks',
  Sharing: 'text=no sharing definition',
  Caches: '.caches >> text=has entries',
  Counters: 'text=No counters yet',
  Locks: 'text=No locks are held',
  Topics: 'text=No consumer groups',
  Statements: 'text=No long statements',
  Log: '.entries',
  Metrics: '.all-box',
  Backup: 'role=button[name="Back up now"]',
  Tokens: 'table[aria-label=Tokens] >> text=reports',
};

/** Makes the log appear 1,000 entries longer, until the page is reloaded. */
const LENGTHEN_LOG = `{
  const send = fetch;
  globalThis.fetch = async (url, init) => {
    const response = await send(url, init);
    if (!String(url).includes('v1/cluster')) return response;
    const status = await response.json();
    return Response.json({ ...status, index: status.index + 1000 });
  };
}`;

describe.skipIf(!INSTALLED)(
  'current views in the console (needs the packages of test/runtimes)',
  { timeout: 2 * WAIT_MS },
  () => {
    let folder: string;
    let served: Console;
    let page: Page;

    beforeAll(async () => {
      folder = mkdtempSync(join(tmpdir(), 'quorlite-console-'));
      served = await startConsole(1, ['--backup', join(folder, 'backups')]);
      await served.client.settings.set({ changeMs: 600_000 });
      await served.client.execute('CREATE TABLE books (id INTEGER PRIMARY KEY, title)');
      await served.client.execute("INSERT INTO books VALUES (1, 'Emma')");
      await served.client.tokens.create('reports', { rights: ['read'] });
      page = await served.open('cluster');
    });
    afterAll(async () => {
      await served?.close();
      rmSync(folder, { recursive: true, force: true });
    });
    afterEach(() => {
      expect(served.complaints.splice(0)).toEqual([]);
    });

    const { named, press, shows, texts } = personAt(() => page);
    const open = (view: string) => page.locator(`.nav >> role=link[name="${view}"]`).click();
    async function enter(label: string, text: string): Promise<void> {
      await named('textbox', label).fill(text);
      await page.keyboard.press('Enter');
    }

    test('looking at every view writes no command to the log', async () => {
      await texts('.nav-link').toEqual(Object.keys(LOADED));
      const { index } = await served.client.execute('DELETE FROM books WHERE id = 0');
      for (const [view, loaded] of Object.entries(LOADED)) {
        await open(view);
        await page.locator(loaded).first().waitFor({ state: 'attached' });
      }
      const { entries } = await page.evaluate<{ entries: { commands: { op: string }[] }[] }>(
        `fetch('v1/log?from=${index}', { headers: { authorization: 'Bearer ${TOKEN}' } }).then((response) => response.json())`,
      );
      const commands = entries.flatMap((entry) => entry.commands);
      // The leader's ticks only advance the replicated clock.
      expect(commands.filter(({ op }) => op !== 'tick')).toMatchObject([
        { sql: 'DELETE FROM books WHERE id = 0' },
      ]);
    });

    test('Changes starts with the retained changes, and loads those before its recent entries', async () => {
      const values = () => texts('table[aria-label=Changes] td[data-heading=Values]');
      await open('Changes');
      await values().toContain('id: 1, title: Emma');

      await open('Cluster');
      await page.evaluate(LENGTHEN_LOG);
      await texts('.summary .mono').toEqual([expect.stringMatching(/^1\D?\d{3}$/)]);
      await open('Changes');
      await shows('No changes are retained after index');
      await press('Load earlier changes');
      await values().toContain('id: 1, title: Emma');
    });

    test('a broken view is marked and can be dropped, and hides no table', async () => {
      await served.client.batch(`CREATE TABLE gone (a); CREATE VIEW lost AS SELECT a FROM gone;
        CREATE VIEW titles AS SELECT title FROM books; DROP TABLE gone`);
      await page.reload();
      await open('Export');
      await texts('.export option').toContain('books');
      await open('Schema');
      await texts('.diagram-card > a').toContain('lost broken view');
      await open('Tables');
      await texts('.table-link').toEqual(['books', 'lost broken view', 'titles view']);
      await page.locator('.table-link[title=lost]').click();
      await page.locator('.table-main >> text=no such table').waitFor();
      await keepPictures(page, 'console broken view');
      await press('Drop view');
      await page.locator('dialog >> role=button[name=/^Drop/]').click();
      await texts('.table-link').toEqual(['books', 'titles view']);
    });

    test('a trigger is listed under its table in any case, and may have the name of a table', async () => {
      await served.client.batch(`CREATE TABLE Users (name);
        CREATE TRIGGER books AFTER INSERT ON users BEGIN SELECT 1; END`);
      await open('SQL');
      const itemsOf = (table: string) =>
        texts(`.tree-table:has(.tree-name:text-is("${table}")) .tree-item > .mono`);
      await itemsOf('Users').toEqual(['name', 'books']);
      await itemsOf('books').toEqual(['id', 'title']);
    });

    test('a live query survives Back, and recovers when its table returns', async () => {
      const query = "SELECT n, '/?#%' FROM scores";
      const numbers = () => texts('.live .grid td:nth-child(2)');
      await served.client.execute('CREATE TABLE scores AS SELECT 1 AS n');
      await open('Live');
      await enter('Query', query);
      await numbers().toEqual(['1']);
      await open('Cluster');
      await page.locator('.view.cluster').waitFor();
      await page.evaluate('history.back()');
      await numbers().toEqual(['1']);
      expect(await named('textbox', 'Query').inputValue()).toBe(query);

      await served.client.execute('DROP TABLE scores');
      await texts('.live [role=alert]').toEqual([
        expect.stringMatching(/no such table.*last known state/i),
      ]);
      await keepPictures(page, 'console stale live query');
      await served.client.execute('CREATE TABLE scores AS SELECT 2 AS n');
      await numbers().toEqual(['2']);
      await texts('.live [role=alert]').toEqual([]);
    });

    test("a counter's card follows other clients", async () => {
      await open('Counters');
      await enter('Name', 'visits');
      await texts('[aria-label=Counter] output').toEqual(['0']);
      await served.client.counter('visits').add(5);
      await texts('[aria-label=Counter] output').toEqual(['5']);
    });

    test("a backup's error disappears when a later backup succeeds", async () => {
      const backups = join(folder, 'backups');
      await served.client.backups.create();
      await open('Backup');
      await page.locator('table[aria-label=Backups]').waitFor();
      renameSync(backups, `${backups}-away`);
      writeFileSync(backups, 'not a directory');
      await press('Back up now');
      await page.locator('.backup .notice-box.doubt').first().waitFor();
      rmSync(backups);
      renameSync(`${backups}-away`, backups);
      await served.client.execute("INSERT INTO books VALUES (2, 'Ulysses')");
      await served.client.backups.create();
      await texts('.backup [role=alert]').toEqual([]);
    });
  },
);
