/** The console's forms: they act on what they show, send once, lose nothing, and ask before destroying. */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { INSTALLED, type Page, WAIT_MS } from '../support/demo-kit.ts';
import {
  type Console,
  checkerOfViews,
  personAt,
  signIn,
  startConsole,
  TOKEN,
} from './console-kit.ts';

const looksGood = checkerOfViews(['light']);

/** Counts the writes to paths that contain `gate.path`, and holds their responses until `gate.open(isLost)`. */
const GATE = `{
  const real = fetch;
  globalThis.fetch = async (url, init) => {
    const { gate } = globalThis;
    const isWrite = ['POST', 'DELETE'].includes(init?.method);
    if (!gate || !isWrite || !String(url).includes(gate.path)) return real(url, init);
    gate.sent++;
    const response = await real(url, init);
    if (await gate.isLost) throw new TypeError('lost');
    return response;
  };
  undefined;
}`;

describe.skipIf(!INSTALLED)(
  'forms in the console (needs the packages of test/runtimes)',
  { timeout: 2 * WAIT_MS },
  () => {
    let folder: string;
    let served: Console;
    let page: Page;
    const { named, press, follow, shows, texts } = personAt(() => page);

    beforeAll(async () => {
      folder = mkdtempSync(join(tmpdir(), 'quorlite-forms-'));
      served = await startConsole(1);
      await served.client.batch(`
        CREATE TABLE contacts (id INTEGER PRIMARY KEY, name TEXT, city TEXT);
        INSERT INTO contacts VALUES (1, 'Ada', 'a' || char(10));
        CREATE TABLE staff (name TEXT); CREATE TABLE guests (name TEXT);
        CREATE TABLE teams (id INTEGER PRIMARY KEY, name TEXT);
        CREATE INDEX teams_name_idx ON teams (name);
        CREATE TRIGGER on_rename AFTER UPDATE ON teams BEGIN DELETE FROM staff WHERE 0; END;
        CREATE TABLE players (id INTEGER PRIMARY KEY, team REFERENCES TEAMS ON DELETE CASCADE);
        CREATE TRIGGER on_leave AFTER DELETE ON players BEGIN SELECT 1; END;
        CREATE VIEW names AS SELECT name FROM "Teams";
        CREATE VIEW first_name AS SELECT min(name) FROM names;
        INSERT INTO teams VALUES (1, 'red'), (2, 'blue'); INSERT INTO players VALUES (1, 1), (2, 2)`);
    });
    afterAll(async () => {
      await served?.close();
      rmSync(folder, { recursive: true, force: true });
    });
    afterEach(async () => {
      await page.close();
      expect(served.complaints.splice(0)).toEqual([]);
    });

    async function open(route: string, token: string = TOKEN): Promise<void> {
      page = await served.visit(route);
      await page.evaluate(GATE);
      await signIn(page, token);
    }
    const hold = (path: string) =>
      page.evaluate(`{
        const { promise, resolve } = Promise.withResolvers();
        globalThis.gate = { path: '${path}', sent: 0, isLost: promise, open: resolve };
        undefined;
      }`);
    /** Returns the number of writes that the gate held. */
    async function release(isLost: boolean = false): Promise<number> {
      await page.waitForFunction('gate.sent > 0');
      return page.evaluate(`{
        const { open, sent } = gate;
        globalThis.gate = null;
        open(${isLost});
        sent;
      }`);
    }
    /** The second click of a double click, whenever it arrives. */
    const clickAgain = (name: string) =>
      page.evaluate(`[...document.querySelectorAll('button')]
        .find((button) => button.textContent.trim() === '${name}')
        .dispatchEvent(new MouseEvent('click', { detail: 2, bubbles: true, cancelable: true }))`);
    const cell = (row: number, column: number) =>
      page.locator(`[data-row="${row}"] > [data-column="${column}"]`);
    async function type(row: number, column: number, text: string): Promise<void> {
      await cell(row, column).focus();
      await page.keyboard.type(`${text}\n`);
    }
    const column = (sql: string) => served.client.queryColumn(sql);
    const field = (name: string) => named('textbox', name);
    const isClosed = () => texts('dialog').toEqual([]);
    async function chooseFile(name: string, content: string): Promise<void> {
      writeFileSync(join(folder, name), content);
      await page.locator('.import input[type=file]').setInputFiles(join(folder, name));
    }

    test('an event is published once, and the next one can be typed during a slow save', async () => {
      await open('topics/orders');
      const event = field('New event (JSON)');
      await event.fill('"milk"');
      await hold('v1/topics');
      await named('button', 'Publish').click({ clickCount: 2 });
      await event.focus();
      await page.keyboard.type('"br');
      expect(await release()).toBe(1);
      await named('button', 'Publish').waitFor();
      await page.keyboard.type('ead"');
      await hold('v1/topics');
      await page.keyboard.press('Enter');
      await release(true);
      await shows('It is safe to publish it again');
      expect(await event.inputValue()).toBe('"bread"');
      await press('Publish');
      await named('button', 'Publish').waitFor();
      await event.fill('"end"');
      await press('Publish');
      await texts('td[data-heading="Value"]').toEqual(['"end"', '"bread"', '"milk"']);
    });

    test('a counter changes once for a double click or a retry, and is deleted after a question', async () => {
      const counter = served.client.counter('visits');
      const value = () => texts('[aria-label="Counter"] output');
      await open('counters/visits');
      await field('Amount').fill('5');
      await press('Add');
      await value().toEqual(['5']);
      await page.locator('role=button[name="Add"][disabled=false]').waitFor();
      await clickAgain('Add');
      await field('Amount').fill('100');
      await hold('v1/counters');
      await press('Add');
      await release(true);
      await shows('may or may not');
      await press('Add', 'Delete visits');
      await page.locator('role=button[name="Add"][disabled=false]').waitFor();
      expect(await counter.get()).toBe(105);
      await press('Delete');
      await value().toEqual(['0']);
      await field('Name').fill('other');
      await press('Show');
      await texts('[aria-label="Counter"] h2').toEqual(['other']);
      expect(await field('Amount').inputValue()).toBe('1');
    });

    test('a filled dialog survives Escape and Back, and a slow save sends it once', async () => {
      await open('cluster');
      await follow('Tables');
      await press('New table');
      await page.keyboard.press('Escape');
      await isClosed();
      await press('New table');
      await field('Table name').fill('typed');
      for (let i = 0; i < 5; i++) await page.keyboard.press('Escape');
      await shows('What you entered will be lost');
      await looksGood(page, 'closing a filled dialog');
      await press('Keep it open');
      await page.evaluate('history.back()');
      await press('Keep it open');
      expect(await page.evaluate('location.hash')).toBe('#tables');
      await hold('v1/execute');
      await named('button', 'Create').click({ clickCount: 2 });
      await named('button', 'Working…').waitFor();
      expect(await field('Table name').isDisabled()).toBe(true);
      expect(await release(true)).toBe(1);
      await shows('It is safe to retry');
      await press('Create');
      await texts('.table-main > header h2').toEqual(['typed']);
      await press('New table');
      await field('Table name').fill('unwanted');
      await press('Close', 'Close anyway');
      await isClosed();
    });

    test('a token gets a list of names, and a second click does not dismiss it', async () => {
      await open('tokens', `“${TOKEN}”`);
      await shows('cannot contain the character “');
      await signIn(page, TOKEN);
      await press('New token');
      await field('Name').fill('listed');
      await page.locator('text="Restrict to names"').click();
      await field('Tables').fill('contacts, staff\n"a, b", c,');
      await press('Create token');
      await named('status', 'Token').waitFor();
      await clickAgain('Done');
      await page.keyboard.press('Escape');
      await press('Keep it open', 'Done');
      expect(await served.client.tokens.list()).toContainEqual(
        expect.objectContaining({ name: 'listed', tables: ['contacts', 'staff', 'a, b', 'c'] }),
      );
    });

    test("a paste drops a spreadsheet's line ending, but not that of a value from the grid", async () => {
      await open('tables/contacts');
      await cell(0, 2).press('Control+c');
      await cell(0, 1).press('Control+v');
      await cell(0, 2).focus();
      await page.evaluate(`{
        const clipboardData = new DataTransfer();
        clipboardData.setData('text/plain', 'Ulm\\r\\n');
        document.dispatchEvent(new ClipboardEvent('paste', { clipboardData }));
      }`);
      await press('Save');
      await shows('Saved 1 row');
      expect(await column('SELECT json_array(name, city) FROM contacts')).toEqual([
        '["a\\n","Ulm"]',
      ]);
    });

    test('unsaved work belongs to its user, and signing out asks first', async () => {
      const { tokens } = served.client;
      const create = async (name: string) =>
        (await tokens.create(name, { rights: ['write'] })).token;
      async function replaceAnnBy(name: string): Promise<void> {
        await tokens.revoke('ann');
        await shows('The token was revoked');
        await signIn(page, await create(name));
      }
      await open('sql', await create('ann'));
      await press('New query tab');
      await follow('Tables');
      await type(0, 1, 'private');
      await replaceAnnBy('ann');
      await texts('td.edited').toEqual(['private']);
      await hold('v1/txn');
      await type(0, 2, 'in doubt');
      await press('Save');
      await release(true);
      await named('button', 'Retry').waitFor();
      await replaceAnnBy('ann');
      await shows('could save twice');
      expect(await named('button', 'Retry').isDisabled()).toBe(true);
      await replaceAnnBy('bob');
      await cell(0, 1).waitFor();
      await texts('.pending-bar').toEqual([]);
      await type(0, 1, 'mine');
      await follow('SQL');
      await texts('.query-tab').toEqual(['Query 1']);
      await press('Sign out');
      await texts('dialog li').toEqual(['Your unsaved changes to 1 row of contacts will be lost.']);
      await press('Sign out anyway');
      await named('button', 'Sign in').waitFor();
    });

    test('an edit stays visible if its column or its table is renamed', async () => {
      await served.client.batch("CREATE TABLE drafts (a, b); INSERT INTO drafts VALUES ('x', 'y')");
      await open('tables/drafts');
      await type(0, 0, 'first');
      await type(0, 1, 'second');
      await served.client.execute('ALTER TABLE drafts RENAME COLUMN a TO z');
      await press('Save');
      await texts('.stranded-value').toEqual(['first']);
      expect(await named('button', 'Save').isDisabled()).toBe(true);
      await looksGood(page, 'edit of a missing column');
      await press('Drop this edit');
      await served.client.execute('ALTER TABLE drafts RENAME TO sketches');
      await press('Refresh');
      await texts('.stranded-value').toEqual(['second']);
      await press('Discard these changes');
      await texts('.stranded-value').toEqual([]);
    });

    test('deleting a row and dropping a table name what else they affect', async () => {
      await open('tables/teams');
      await cell(0, -1).press('Delete');
      await served.client.execute(
        'CREATE TABLE goals (player REFERENCES players ON DELETE SET NULL)',
      );
      await press('Save');
      const ofDelete = [
        'Rows of players that refer to a deleted row of teams are deleted too.',
        'Rows of goals that refer to a deleted row of players get NULL in player.',
        'These triggers run, and can change other rows: on_leave.',
      ];
      await texts('dialog li').toEqual(ofDelete);
      await press('Cancel');
      expect(await column('SELECT id FROM players')).toEqual([1, 2]);
      await press('Save', 'Delete and save');
      await shows('Saved 1 row');
      expect(await column('SELECT id FROM players')).toEqual([2]);
      await press('Structure', 'Drop table');
      await texts('dialog li').toEqual([
        'Its indexes are dropped: teams_name_idx.',
        'Its triggers are dropped: on_rename.',
        ...ofDelete,
        expect.stringMatching(/foreign key.*: players\.$/),
        expect.stringMatching(/views.*: names, first_name\.$/),
      ]);
      await looksGood(page, 'dropping a table');
    });

    test('what is typed into the grid during a save is kept whole, and applied afterwards', async () => {
      await served.client.batch("CREATE TABLE notes (a); INSERT INTO notes VALUES ('x'), ('y')");
      const status = () => texts('dialog [role=status]');
      await open('tables/notes');
      await type(0, 0, 'first');
      await hold('v1/txn');
      await press('Save');
      await named('button', 'Saving…').waitFor();
      await cell(1, 0).press('t');
      await status().toEqual([expect.stringContaining('being saved')]);
      await page.keyboard.type('wo ');
      expect(await named('button', 'Apply').isDisabled()).toBe(true);
      await release();
      await shows('Saved 1 row');
      await page.keyboard.type('words');
      await press('Apply');
      await texts('td.edited').toEqual(['two words']);

      // The next edit of a row that is being saved does not conflict with that save.
      await hold('v1/txn');
      await press('Save');
      await named('button', 'Saving…').waitFor();
      await cell(1, 0).click({ clickCount: 2 });
      await status().toEqual([expect.stringContaining('being saved')]);
      await page.locator('dialog textarea').fill('again');
      await release();
      await press('Apply', 'Save');
      await texts('.pending-bar').toEqual([]);
      expect(await column('SELECT a FROM notes')).toEqual(['first', 'again']);
    });

    test('the next user gets no live query or filter from the URL', async () => {
      const { tokens } = served.client;
      const create = async (name: string) =>
        (await tokens.create(name, { rights: ['read'] })).token;
      const hash = () => expect.poll(() => page.evaluate('location.hash'));
      async function revoke(name: string): Promise<void> {
        await tokens.revoke(name);
        await shows('The token was revoked');
      }
      async function filter(): Promise<void> {
        await field('Value').fill('private');
        await press('Filter');
        await texts('.button.filter').toHaveLength(1);
      }
      await open('live/SELECT%2042', await create('cy'));
      await texts('.live h3').toEqual(['1 row']);
      await follow('Tables');
      await filter();
      await revoke('cy');
      await signIn(page, await create('cy'));
      await texts('.button.filter').toHaveLength(1);
      await revoke('cy');
      await signIn(page, await create('di'));
      await hash().toBe('#tables');
      await page.evaluate('history.go(-2)');
      await hash().toBe('#live');
      expect(await field('Query').inputValue()).toBe('');
      await follow('Tables');
      await filter();
      await press('Sign out');
      await hash().toBe('#tables');
    });

    test('a save asks first if a constraint can replace other rows', async () => {
      await served.client.batch(`
        CREATE TABLE seats (name TEXT UNIQUE ON CONFLICT REPLACE);
        CREATE TABLE labels (name TEXT NOT NULL ON CONFLICT REPLACE DEFAULT 'none');
        INSERT INTO seats VALUES ('a'), ('b'); INSERT INTO labels VALUES ('a')`);
      await open('tables/seats');
      await type(0, 0, 'b');
      await press('Save');
      await texts('dialog li').toEqual([expect.stringContaining('ON CONFLICT REPLACE')]);
      await press('Cancel');
      expect(await column('SELECT name FROM seats ORDER BY 1')).toEqual(['a', 'b']);
      await press('Save', 'Save anyway');
      await shows('Saved 1 row');
      expect(await column('SELECT name FROM seats')).toEqual(['b']);
      await follow('labels');
      await named('grid', 'Rows of labels').waitFor();
      await type(0, 0, 'b');
      await press('Save');
      await shows('Saved 1 row');
    });

    test('dropping a table asks again if it affects more than the dialog showed', async () => {
      await served.client.execute('CREATE TABLE shelves (id INTEGER PRIMARY KEY)');
      const found = () => column("SELECT name FROM sqlite_schema WHERE name = 'shelves'");
      await open('tables/shelves');
      await press('Structure', 'Drop table');
      await field('Type the name of the table to confirm').fill('shelves');
      await page.locator('role=button[name="Drop"][disabled=false]').waitFor();
      await served.client.execute(
        'CREATE TABLE books (shelf REFERENCES shelves ON DELETE CASCADE)',
      );
      await press('Drop');
      await texts('dialog [role=alert]').toEqual([expect.stringContaining('schema has changed')]);
      await texts('dialog li').toContainEqual(expect.stringContaining('Rows of books'));
      expect(await found()).toEqual(['shelves']);
      await press('Drop');
      await isClosed();
      expect(await found()).toEqual([]);
    });

    test('text in an open editor becomes a pending edit when the token is revoked', async () => {
      const { tokens } = served.client;
      const create = async () => (await tokens.create('eve', { rights: ['write'] })).token;
      async function replaceToken(): Promise<void> {
        await tokens.revoke('eve');
        await shows('The token was revoked');
        await signIn(page, await create());
      }
      await served.client.batch("CREATE TABLE memos (a, b); INSERT INTO memos VALUES ('x', 'y')");
      await open('tables/memos', await create());
      await cell(0, 0).press('Enter');
      await field('Value of a').fill('inline');
      await replaceToken();
      await texts('td.edited').toEqual(['inline']);
      await cell(0, 1).press('Shift+Enter');
      await page.locator('dialog textarea').fill('in a dialog');
      await replaceToken();
      await texts('td.edited').toEqual(['inline', 'in a dialog']);
    });

    test('a further index on a column gets an unused name, or the typed one', async () => {
      await open('tables/teams');
      await press('Structure');
      for (const name of ['', 'by_name']) {
        await press('Add an index');
        await named('checkbox', 'name').click();
        await field('Index name').fill(name);
        await press('Create');
        await isClosed();
      }
      expect(await column("SELECT name FROM pragma_index_list('teams') ORDER BY 1")).toEqual([
        'by_name',
        'teams_name_idx',
        'teams_name_idx_2',
      ]);
    });

    test('an import form belongs to its table, and names the table that gets the rows', async () => {
      await open('import/staff');
      await chooseFile('people.csv', 'name\nAda\n');
      await named('button', 'Import 1 row').waitFor();
      await page.evaluate("location.hash = 'import/guests'");
      await shows('go into guests');
      expect(await named('button', 'Import 1 row').count()).toBe(0);
      await chooseFile('people.csv', 'name\nBob\nCy\n');
      await named('button', 'Import 2 rows').waitFor();
      await field('Target table').fill('visitors');
      await page.keyboard.press('Enter');
      await shows('go into visitors');
      await press('Import 2 rows');
      await shows('Imported 2 rows');
      expect(await column('SELECT name FROM visitors')).toEqual(['Bob', 'Cy']);
    });

    test('an unfinished import has no visible tables, and can be discarded', async () => {
      const stop = new AbortController();
      const cancelled = served.client.import(new File(['n\n1\n'], 'half.csv'), {
        signal: stop.signal,
        onProgress: ({ phase }) => phase === 'checking' && stop.abort(),
      });
      await expect(cancelled).rejects.toMatchObject({ code: 'ABORTED' });
      await open('tables');
      await texts('.table-link').toContain('staff');
      await texts('.table-link:has-text("quorlite_import")').toEqual([]);
      await follow('Import');
      await shows('half.csv is unfinished');
      await looksGood(page, 'unfinished import');
      await press('Discard the import of half.csv', 'Discard');
      await isClosed();
      await chooseFile('next.csv', 'n\n1\n');
      await press('Import 1 row');
      await shows('Imported 1 row');
    });
  },
);
