/** The console as a person uses it: signs in, runs SQL, looks into tables, log and metrics, changes the members, takes copies. */

import { readFileSync } from 'node:fs';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { THEMES } from '../support/accessibility.ts';
import { ciOrCampaign } from '../support/campaign.ts';
import { INSTALLED, type Page, WAIT_MS } from '../support/demo-kit.ts';
import {
  type Console,
  checkerOfViews,
  personAt,
  signIn,
  startConsole,
  TOKEN,
} from './console-kit.ts';

const looksGood = checkerOfViews(ciOrCampaign(['light'], THEMES));

const button = (name: string): string => `role=button[name="${name}"]`;

/** The text of the first element that matches, once it is there. */
async function textOf(page: Page, selector: string): Promise<string> {
  return (await page.locator(selector).first().textContent()) ?? '';
}

/** Types into the editor and runs it from there. */
async function runSql(page: Page, sql: string): Promise<void> {
  await page.locator('#sql-text').click();
  await page.locator('.cm-content').waitFor();
  await page.keyboard.press('Control+a');
  await page.locator('.cm-content').fill(sql);
  await page.keyboard.press('Control+Enter');
}

describe.skipIf(!INSTALLED)('the console (needs the packages of test/runtimes)', () => {
  let served: Console;

  beforeAll(async () => {
    served = await startConsole(3);
    const pages = JSON.stringify(Array.from({ length: 250 }, (_, i) => 999 - i));
    await served.client.batch(`
      CREATE TABLE __drizzle_migrations (id);
      CREATE TABLE books (id INTEGER PRIMARY KEY, title TEXT NOT NULL, pages INTEGER);
      INSERT INTO books SELECT key + 1, 'Book ' || (key + 1), value FROM json_each('${pages}');
      CREATE VIEW long AS SELECT title FROM books WHERE pages > 900;
      CREATE TABLE notes (text TEXT, stars INTEGER)`);
    await served.caughtUp();
  });

  afterAll(() => served?.close());

  afterEach(() => {
    expect(served.complaints.splice(0)).toEqual([]);
  });

  test('a wrong token shows an error, the right one signs in, and signing out forgets it', async () => {
    const page = await served.visit('');
    await signIn(page, 'not the token');
    expect(await textOf(page, 'role=alert')).toContain('UNAUTHENTICATED');
    await looksGood(page, 'sign-in');
    await signIn(page, TOKEN);
    await page.locator('.member').nth(2).waitFor();
    expect(await textOf(page, '.fact-lead')).toBe('The cluster tolerates 1 voter failure.');
    await page.locator('.summary .chip.healthy').waitFor();
    await looksGood(page, 'cluster');
    await page.reload();
    await page.locator('.member').first().waitFor();
    await page.locator(button('Sign out')).click();
    await page.locator(button('Sign in')).waitFor();
    await page.reload();
    await page.locator(button('Sign in')).waitFor();
    await page.close();
  });

  test('SQL: shows rows, change counts, an error with its position, and a plan', async () => {
    const page = await served.open('sql');
    expect(await loaded(page, 'code-mirror')).toBe(false);
    await runSql(
      page,
      'UPDATE books SET pages = 5 WHERE id = 7; SELECT title, NULL AS none FROM books WHERE pages = 5',
    );
    await page.locator('.result td >> text="Book 7"').waitFor();
    expect(await loaded(page, 'code-mirror')).toBe(true);
    expect(await page.locator('.result-facts').allTextContents()).toEqual([
      expect.stringMatching(/^1 row changed · index \d+ · /),
      expect.stringMatching(/^1 row · index \d+ · /),
    ]);
    await page.locator('.tree-name >> text="books"').click();
    await looksGood(page, 'SQL');
    await runSql(page, 'SELECT title,\n  paegs FROM books');
    expect(await textOf(page, '.results >> role=alert')).toContain('No such column: paegs.');
    expect(await textOf(page, '.place mark')).toBe('paegs');
    await page.locator('#sql-text').fill('DELETE FROM books WHERE pages > 1');
    await page.locator(button('Explain')).click();
    expect(await textOf(page, '.plan')).toContain('SCAN books full scan');
    await runSql(page, 'SELECT count(*) AS n FROM books');
    await page.locator('.result td >> text="250"').waitFor();
    await page.close();
  });

  test('SQL: a script with BEGIN commits or rolls back as a whole', async () => {
    const page = await served.open('sql', 2);
    const { texts } = personAt(() => page);
    const stars = () => served.client.queryColumn("SELECT stars FROM notes WHERE text = 't'");
    const insert = (n: number): string => `INSERT INTO notes VALUES ('t', ${n});`;
    await runSql(page, `BEGIN; ${insert(1)} INSERT INTO books (id) VALUES (999); COMMIT;`);
    await texts('.results strong').toEqual(['SQL_CONSTRAINT']);
    await runSql(page, `${insert(2)} BEGIN; ${insert(3)}`);
    await texts('.results strong').toEqual(['BAD_REQUEST']);
    await runSql(page, `BEGIN; SAVEPOINT s; ${insert(4)} SELECT nothing_here; COMMIT;`);
    await texts('.results strong').toEqual(['SQL_ERROR']);
    await looksGood(page, 'failed script');
    await runSql(page, `BEGIN; ${insert(5)} SELECT stars FROM notes WHERE text = 't'; ROLLBACK;`);
    await texts('.result td').toEqual(['1', '5']);
    expect(await stars()).toEqual([]);
    await runSql(
      page,
      `BEGIN; ${insert(6)} COMMIT; BEGIN; ${insert(7)} SAVEPOINT s; ${insert(8)} ROLLBACK TO s; COMMIT; SELECT 'over'`,
    );
    await texts('.result td').toEqual(['1', 'over']);
    expect(await stars()).toEqual([6, 7]);
    await page.close();
  });

  test('SQL: tabs and history survive a reload, and only saved queries survive signing out', async () => {
    const page = await served.open('sql');
    const { named, press, texts } = personAt(() => page);
    await runSql(page, "SELECT 'first'");
    await texts('.result td').toContain('first');
    await press('New query tab');
    await texts('.result').toEqual([]);
    await runSql(page, "SELECT 'second'");
    await press('Save…');
    await named('textbox', 'Name').fill('<b>mine</b>');
    await press('Save', 'Query 1');
    await texts('.result td').toContain('first');
    await looksGood(page, 'saved queries');
    await page.reload();
    await press('History');
    await texts('.history-sql').toEqual(["SELECT 'second'", "SELECT 'first'"]);
    await texts('.query-tab').toEqual(['Query 1', '<b>mine</b>']);
    await press('Sign out');
    expect(await page.evaluate('sessionStorage.length')).toBe(0);
    await signIn(page, TOKEN);
    await texts('.query-tab').toEqual(['Query 1']);
    await texts('.history-sql').toEqual([]);
    await press('Saved');
    await page.locator('.history-item').click();
    await press('Run');
    await texts('.result td').toContain('second');
    await press('Delete <b>mine</b>', 'Delete');
    await texts('.history-item').toEqual([]);
    await page.close();
  });

  test("tables: opens on a user's table, pages by key, sorts by column, and shows a full row and the schema", async () => {
    const page = await served.open('tables', 2);
    await page.locator('text=rows 1 to 100 of 250').waitFor();
    await page.locator(button('Next page')).click();
    await page.locator('text=rows 101 to 200').waitFor();
    expect(await page.locator('.grid tbody tr >> nth=0 >> td').allTextContents()).toEqual([
      '101',
      '101',
      'Book 101',
      '899',
      '',
    ]);
    await page.locator('th >> text="pages"').click();
    await page.locator('th[aria-sort="ascending"]').waitFor();
    await page.locator(button('Next page')).click();
    await page.locator('text=rows 101 to 200').waitFor();
    await page.locator(button('Next page')).click();
    await page.locator('text=rows 201 to 250 of 250').waitFor();
    expect(await page.locator(button('Next page')).isDisabled()).toBe(true);
    await looksGood(page, 'tables');
    await page.locator(button('Open row 201')).click();
    expect(await textOf(page, 'role=dialog')).toContain('title');
    await page.keyboard.press('Escape');
    await page.locator(button('Structure')).click();
    expect(await textOf(page, '.definition')).toMatch(/^CREATE TABLE books/);
    await looksGood(page, 'structure');
    await page.close();
  });

  test('log: shows statements, and their values only on request', async () => {
    await served.client.execute('INSERT INTO notes VALUES (?, ?)', ['a secret', 9]);
    const page = await served.open('log');
    const written = page.locator('.entry-title >> text="INSERT INTO notes VALUES (?, ?)"');
    await written.click();
    expect(await textOf(page, '.entry[open] .params')).toBe('1: text (length 8), 2: integer');
    await page.locator('role=checkbox[name="show parameter values"]').click();
    await written.click();
    expect(await textOf(page, '.entry[open] .params')).toBe('1 = "a secret", 2 = 9');
    await looksGood(page, 'log');
    await page.close();
  });

  test('counters: a counter is listed, opened by link and changed', async () => {
    const name = 'a/b <i>ada</i> & 😀';
    await served.client.counter(name).set(2n ** 62n);
    const page = await served.visit(`counters/${encodeURIComponent(name)}`);
    await signIn(page, TOKEN);
    const value = '[aria-label="Counter"] >> role=status';
    const shows = (text: string) => page.locator(`${value} >> text="${text}"`).waitFor();
    await shows('4611686018427387904');
    expect(await textOf(page, '[aria-label="Counter"] >> h2')).toBe(name);
    await personAt(() => page)
      .texts('.listing td')
      .toEqual([name, '4611686018427387904']);
    await looksGood(page, 'counters');
    await page.locator(button('Add')).click();
    await shows('4611686018427387905');
    await page.locator(button('Set')).click();
    await shows('1');
    expect(await served.client.counter(name).get()).toBe(1);
    await personAt(() => page).press(`Delete ${name}`, 'Delete');
    await shows('0');
    await page.locator('role=textbox[name="Name"]').fill('another');
    await page.locator(button('Show')).click();
    await page.locator('h2 >> text="another"').waitFor();
    await page.close();
  });

  test('metrics: each chart has a number and a line', async () => {
    const page = await served.open('metrics', 3);
    const { texts } = personAt(() => page);
    // Rates and latencies are known from the second reading on, and latencies only with traffic.
    async function valuesWithTraffic(): Promise<string[]> {
      await page.evaluate(`Promise.all([['query', 'SELECT nothing_here'], ['execute', 'DELETE FROM notes WHERE 0']].map(
        ([route, sql]) => fetch('v1/' + route, {
          method: 'POST',
          headers: { authorization: 'Bearer ${TOKEN}', 'content-type': 'application/json' },
          body: JSON.stringify({ sql }),
        }),
      )).then(() => {})`);
      return page.locator('.chart-value .mono').allTextContents();
    }
    await expect.poll(valuesWithTraffic, { timeout: WAIT_MS / 2 }).not.toContain('—');
    expect(await page.locator('.plot [class^="line-"][d^="M"]').count()).toBe(
      await page.locator('.chart-value').count(),
    );
    await texts('.chart:has-text("Errors") .chart-value').not.toEqual(['0']);
    await texts('.figures dt').toContain('SQL_ERROR');
    await page.locator('role=searchbox').fill('term');
    expect(await textOf(page, '.all-box tbody tr')).toMatch(/^raft_term\d+Current Raft term$/);
    await looksGood(page, 'metrics');
    await page.close();
  });

  test('writes a checkpoint and exports a SQLite file', async () => {
    const page = await served.open('backup');
    await page.locator(button('Write a checkpoint')).click();
    await page.locator('text=/written at index \\d+/').waitFor();
    await looksGood(page, 'backup');
    await page.locator('role=link[name="Export"]').click();
    const download = page.waitForEvent('download');
    await page.locator(button('Export')).click();
    const file = await download;
    expect(file.suggestedFilename()).toMatch(/^quorlite-\d+\.db$/);
    expect(readFileSync(await file.path()).toString('latin1', 0, 15)).toBe('SQLite format 3');
    await looksGood(page, 'export');
    await page.close();
  });

  test('members: transfers leadership, requires typed confirmation to lower fault tolerance, and handles a dead node', async () => {
    const page = await served.open('cluster');
    // Not node 1, which serves this page and dies below.
    const next = page
      .locator('role=button[name=/^Make leader: node [23]$/][disabled=false]')
      .first();
    const id = /\d/.exec((await next.getAttribute('aria-label')) ?? '')![0];
    await next.click();
    await page.locator(`role=dialog >> ${button(`Make node ${id} the leader`)}`).click();
    await page.locator(`.summary >> text="leader: node ${id}"`).waitFor();

    const gone = id === '3' ? '2' : '3';
    await page.locator(button(`Remove node ${gone}`)).click();
    const sure = page.locator(`role=dialog >> ${button(`Remove node ${gone}`)}`);
    expect(await textOf(page, 'role=dialog')).toContain('will tolerate no voter failure');
    await looksGood(page, 'removal');
    expect(await sure.isDisabled()).toBe(true);
    await page.locator('role=dialog >> role=textbox').fill(`remove node ${gone}`);
    await sure.click();
    await page.locator('.fact-lead >> text="Writes stop if any voter fails."').waitFor();
    expect(await page.locator('.member').count()).toBe(2);

    await page.locator(button('Demote node 1')).click();
    await looksGood(page, 'demotion');
    await page.locator(`role=dialog >> ${button('Demote node 1 to a learner')}`).click();
    // The last voter can be neither removed nor demoted.
    await personAt(() => page)
      .texts('.member button')
      .toEqual(['Promote', 'Remove']);
    await looksGood(page, 'one voter');

    // The page outlives its node and links to another.
    await served.kill(1);
    const other = page.locator(`role=alert >> role=link[name="node ${id}"]`);
    expect(await other.getAttribute('href')).toMatch(/^http:\S+#cluster$/);
    await looksGood(page, 'without its node');
    await page.close();
  });
});

/** Whether the page has fetched a script. */
function loaded(page: Page, name: string): Promise<boolean> {
  return page.evaluate(
    `performance.getEntriesByType('resource').some((e) => e.name.includes('/${name}-'))`,
  );
}
