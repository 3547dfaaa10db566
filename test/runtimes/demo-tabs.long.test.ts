/** The demo's tabs as a visitor uses them: three tabs of a real browser are a cluster with real timers and storage. */

import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from 'vitest';
import { THEMES, type Theme, violations } from '../support/accessibility.ts';
import { builtDemo } from '../support/build.ts';
import { ciOrCampaign } from '../support/campaign.ts';
import {
  type BrowserPage,
  type BrowserProfile,
  launchChromium,
  NO_CHROMIUM,
  type RunningBrowser,
  serveFiles,
} from '../support/chromium.ts';

const WAIT_MS = 90_000;
const PATIENCE = { timeout: 30_000 };

/** A snapshot of the page's displayed state. */
interface Shown {
  readonly number: number | null;
  readonly role: string;
  readonly facts: { readonly [name: string]: string };
  readonly checks: string;
  readonly situation: string;
  readonly rows: string[];
}

const READ_PAGE = `(() => {
  const text = (selector) => document.querySelector(selector)?.textContent ?? '';
  const number = /node (\\d)/.exec(text('#this-title'));
  const facts = [...document.querySelectorAll('.facts > div')].map((fact) => [
    fact.querySelector('dt').textContent, fact.querySelector('dd').textContent]);
  return {
    number: number === null ? null : Number(number[1]),
    role: text('.role-line'),
    facts: Object.fromEntries(facts),
    checks: text('.checks'),
    situation: text('.situation'),
    rows: [...document.querySelectorAll('.note-text')].map((row) => row.textContent),
  };
})()`;

describe.skipIf(NO_CHROMIUM !== null)(`tabs as nodes ${NO_CHROMIUM ?? ''}`, () => {
  let browser: RunningBrowser;
  let files: { url: string; close(): void };
  let profile: BrowserProfile;
  const errors: string[] = [];

  beforeAll(async () => {
    files = await serveFiles(builtDemo());
    browser = await launchChromium();
  });

  afterEach(async () => {
    await profile.close();
    expect(errors.splice(0)).toEqual([]);
  });

  afterAll(async () => {
    await browser?.close();
    files?.close();
  });

  async function openTab(query = ''): Promise<BrowserPage> {
    const page = await profile.newPage();
    page.on('pageerror', (error) => errors.push(String(error)));
    await page.goto(`${files.url}/tabs.html${query}`);
    return page;
  }

  async function openTabs(count: number, query = ''): Promise<BrowserPage[]> {
    // Playwright's `waitForFunction` evaluates text, which the page's own policy forbids.
    profile = await browser.newContext({ bypassCSP: true });
    const tabs: BrowserPage[] = [];
    for (let i = 0; i < count; i++) tabs.push(await openTab(query));
    return tabs;
  }

  function show(page: BrowserPage): Promise<Shown> {
    return page.evaluate<Shown>(READ_PAGE);
  }

  function until(page: BrowserPage, condition: string): Promise<unknown> {
    return page.waitForFunction(
      `(() => { const shown = ${READ_PAGE}; return ${condition}; })()`,
      undefined,
      PATIENCE,
    );
  }

  async function formed(tabs: readonly BrowserPage[]): Promise<void> {
    for (const tab of tabs)
      await until(tab, '/^(leader of|follower of .* led by)/.test(shown.role)');
  }

  /** Waits, because a busy machine can cause another election at any time. */
  function leaderOf(tabs: readonly BrowserPage[]): Promise<BrowserPage> {
    return vi.waitFor(async () => {
      for (const tab of tabs) if ((await show(tab)).role.startsWith('leader')) return tab;
      throw new Error('no tab leads');
    }, PATIENCE);
  }

  /** Writes a row and waits until the page reports it as committed. */
  async function write(page: BrowserPage, text: string): Promise<void> {
    await page.locator('.write .field').fill(text);
    await page.locator('text="Write a row"').click();
    await until(page, "document.querySelector('.written').textContent.startsWith('Committed at')");
  }

  /** Runs a statement and waits for its result. */
  async function run(page: BrowserPage, sql: string, level: string): Promise<string> {
    await page.locator('#sql-text').fill(sql);
    await page.locator('.sql select').selectOption(level);
    const call = "document.querySelector('.answer').dataset.call";
    const before = await page.evaluate<string>(`${call} ?? ''`);
    await page.locator('.sql >> text="Run"').click();
    await until(page, `(${call} ?? '') !== '${before}'`);
    return page.evaluate<string>("document.querySelector('.answer').textContent");
  }

  /** Waits until the page has compared all nodes at what it has applied, and found every promised row. */
  function allWell(page: BrowserPage, nodes: number, rows: number): Promise<unknown> {
    return until(
      page,
      `shown.checks.includes('databases equal on ${nodes} nodes at ' + shown.facts.applied) &&
       shown.checks.includes('rows present ${rows} of ${rows}')`,
    );
  }

  async function expectAccessible(page: BrowserPage, themeInCi: Theme): Promise<void> {
    for (const theme of ciOrCampaign([themeInCi], THEMES)) {
      await page.evaluate(`document.documentElement.dataset.theme = '${theme}'`);
      expect(await violations(page), theme).toEqual([]);
    }
  }

  test(
    "a row survives closing the leader's tab, which rejoins and catches up, and survives reloading all tabs",
    async () => {
      const tabs = await openTabs(1);
      await until(tabs[0]!, "shown.situation.startsWith('Open 2 more tabs')");
      tabs.push(await openTab(), await openTab());
      await formed(tabs);
      expect((await Promise.all(tabs.map(show))).map(({ number }) => number)).toEqual([1, 2, 3]);

      const leader = await leaderOf(tabs);
      const rest = tabs.filter((tab) => tab !== leader);
      await write(rest[0]!, 'written before');
      expect(await run(rest[1]!, 'SELECT text FROM notes', 'linearizable')).toContain(
        'written before',
      );
      const gone = (await show(leader)).number;
      await leader.close();
      await until(rest[0]!, "shown.situation.startsWith('2 of 3 nodes are up')");
      await formed(rest);
      await write(rest[0]!, 'written by two');

      const again = await openTab();
      await formed([again]);
      expect((await show(again)).number).toBe(gone);
      const all = [...rest, again];
      for (const tab of all) await allWell(tab, 3, 2);
      const hashes = await Promise.all(
        all.map(async (tab) => (await show(tab)).facts['database hash']),
      );
      expect(new Set(hashes).size).toBe(1);
      // The list of rows is read separately from the checks.
      await expect
        .poll(async () => (await show(again)).rows)
        .toEqual(['written by two', 'written before']);

      const numbers = (await Promise.all(all.map(show))).map(({ number }) => number);
      await Promise.all(all.map((tab) => tab.reload()));
      await formed(all);
      for (const tab of all) await allWell(tab, 3, 2);
      expect((await Promise.all(all.map(show))).map(({ number }) => number)).toEqual(numbers);
    },
    WAIT_MS,
  );

  test(
    'a wiped node rejoins as a new replica, a fourth tab is a client until it replaces a closed one, and axe finds no violations',
    async () => {
      const tabs = await openTabs(3, '?storage=indexeddb');
      await formed(tabs);
      await write(tabs[0]!, 'kept by the others');
      await expectAccessible(tabs[0]!, 'light');
      const before = (await show(tabs[2]!)).facts['replica'];
      await tabs[2]!.locator('text="Wipe its storage"').click();
      await expectAccessible(tabs[2]!, 'dark');
      await tabs[2]!.locator('text="Wipe node 3"').click();
      await until(tabs[2]!, `shown.facts.replica !== '–' && shown.facts.replica !== '${before}'`);
      await formed(tabs);
      for (const tab of tabs) await allWell(tab, 3, 1);

      const client = await openTab('?storage=indexeddb');
      await until(client, "shown.situation.startsWith('This tab is a client')");
      await expectAccessible(client, 'light');
      await write(client, 'from a client');
      expect(await run(client, 'SELECT count(*) FROM notes', 'linearizable')).toContain('2');
      for (const tab of tabs) await allWell(tab, 3, 2);
      await tabs[1]!.close();
      await until(client, "shown.situation.startsWith('Node 2 is missing')");
      await client.locator('text="Take its place"').click();
      await formed([client]);
      expect((await show(client)).number).toBe(2);
      await allWell(client, 3, 2);
    },
    WAIT_MS,
  );

  test(
    'without a majority no write is acknowledged and the page explains why; starting over erases all data',
    async () => {
      const tabs = await openTabs(3);
      await formed(tabs);
      await write(tabs[0]!, 'safe');
      await tabs[1]!.locator('text="Stop this node"').click();
      await until(tabs[1]!, "shown.situation.startsWith('Node 2 is stopped')");
      await tabs[2]!.close();
      await until(tabs[0]!, "shown.situation.startsWith('1 of 3 nodes is up')");
      expect((await show(tabs[0]!)).situation).toContain('Node 2 is stopped');
      expect(
        await run(tabs[0]!, "INSERT INTO notes VALUES (9, '', '', '', 9, '')", 'stale'),
      ).toMatch(/NO_QUORUM|TIMEOUT|LEADER_CHANGED/);
      expect(await run(tabs[0]!, 'SELECT text FROM notes', 'stale')).toContain('safe');
      await tabs[1]!.locator('.situation >> text="Start this node"').click();
      await formed(tabs.slice(0, 2));
      await write(tabs[0]!, 'safe too');
      await allWell(tabs[1]!, 2, 2);

      await tabs[0]!.locator('text="Start over"').click();
      await tabs[0]!.locator('text="Delete everything"').click();
      await until(tabs[0]!, "shown.situation.startsWith('Open one more tab')");
      await formed([tabs[0]!, tabs[1]!, await openTab()]);
      await until(tabs[0]!, "shown.checks.includes('rows present none yet')");
      expect((await show(tabs[0]!)).rows).toEqual([]);
    },
    WAIT_MS,
  );
});
