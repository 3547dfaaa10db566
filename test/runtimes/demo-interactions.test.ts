/** Tests the demo's interactions: single messages, files, links, offline use and the keyboard. */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import {
  type Demo,
  INSTALLED,
  type Page,
  picture,
  runSql,
  startDemo,
  stillPicture,
  until,
  WAIT_MS,
} from '../support/demo-kit.ts';

/** The source URL that this build links to. */
const SOURCE = 'https://example.org/quorlite/blob/main';

/** As much of sql.js as is used here: a SQLite that has nothing to do with ours. */
interface SqlJs {
  readonly Database: new (
    bytes: Uint8Array,
  ) => { exec(sql: string): { values: unknown[][] }[]; close(): void };
}

describe.skipIf(!INSTALLED)('demo interactions (needs the packages of test/runtimes)', () => {
  let demo: Demo;

  beforeAll(async () => {
    demo = await startDemo('--source', SOURCE);
  });

  afterAll(() => demo?.close());

  test.each([
    ['Drop', /a message from n\d to n\d is dropped/],
    ['Delay', /a message from n\d to n\d is delayed by 1.5 s/],
    ['Duplicate', /a message from n\d to n\d is duplicated/],
  ] as const)(
    "a message's menu applies its action: %s",
    async (name, told) => {
      const page = await demo.openLed();
      await stopWithMessage(page);
      const menu = page.locator('.popover');
      await page.locator('.messages .button').first().click();
      await menu.waitFor();
      await page.keyboard.press('Escape');
      expect(await menu.count()).toBe(0);
      await page.locator('.messages .button').first().click();
      await page.locator(`.popover >> text="${name}"`).click();
      await until(page, tells(told));
      await page.waitForFunction("document.querySelector('.popover') === null");
      expect(await page.locator('.checks .broken').count()).toBe(0);
      await page.close();
    },
    WAIT_MS,
  );

  test(
    'clicking a dot opens its menu',
    async () => {
      const page = await demo.openLed();
      await stopWithMessage(page);
      const ring = (await page.locator('.ring-canvas').boundingBox())!;
      const first = await page.locator('.messages .button').first().textContent();
      const [, from, to] = /n(\d)→n(\d)/.exec(first ?? '')!;
      // Dots are drawn, not elements: their way is known, from rim to rim beside the straight line.
      for (let part = 0.02; part < 1; part += 0.02) {
        const place = await page.evaluate<{ x: number; y: number } | null>(along(from!, to!, part));
        if (place === null) continue;
        await page.mouse.click(ring.x + place.x, ring.y + place.y);
        if ((await page.locator('.popover').count()) > 0) break;
      }
      expect(await page.locator('.popover').textContent()).toMatch(/n\d → n\d/);
      await page.close();
    },
    WAIT_MS,
  );

  test(
    'a scenario plays until the user acts, and badges link to sources',
    async () => {
      const page = await demo.openLed();
      await page.locator('.ring-key >> text="Legend"').click();
      expect(await page.locator('.legend a').first().getAttribute('href')).toBe(
        `${SOURCE}/src/node/node.ts`,
      );
      await page.keyboard.press('Escape');
      await page.locator('.legend').waitFor({ state: 'detached' });
      await page.locator('.scenario-menu select').selectOption('writes on both sides');
      expect(await page.locator('#scenario-title').textContent()).toBe('writes on both sides');
      await until(page, tells(/network partition/));
      expect(await page.locator('.seed input').inputValue()).toMatch(/^\d+$/);
      await page.locator('text="Writes"').click();
      await page.locator('.notice >> text=/You took over/').waitFor();
      await page.locator('[role="switch"][aria-checked="true"] >> text="Writes"').waitFor();
      await page.locator('.tour >> text="Replay"').click();
      await until(page, "document.querySelectorAll('.event.fault').length === 0");
      await until(page, tells(/network partition/));
      await page.close();
    },
    WAIT_MS,
  );

  test(
    'a node that its peers reject is reported once, and can be repaired',
    async () => {
      const page = await demo.openLed();
      await page.locator('.scenario-menu select').selectOption('an old disk comes back');
      await page.locator('text="×4"').first().click();
      await until(page, tells(/connection refused/));
      await page.locator('.tour >> text="Close"').click();
      await page.locator('.node-menu >> text="The cluster rejects n2"').waitFor();
      await page.locator('text="Repair everything"').click();
      await until(page, tells(/n2 has an empty disk.*/));
      await until(page, tells(/membership at \d+: 5 voters$/));
      const told = await page.locator('.event >> text=/connection refused/').count();
      expect(told).toBe(1);
      await page.close();
    },
    WAIT_MS,
  );

  test(
    'a line drawn across the ring splits the network',
    async () => {
      const page = await demo.openLed();
      const { x, y, width, height } = (await page.locator('.ring-canvas').boundingBox())!;
      await page.mouse.move(x + 20, y + height * 0.62);
      await page.mouse.down();
      await page.mouse.move(x + width - 20, y + height * 0.62, { steps: 4 });
      await page.mouse.up();
      await until(page, tells(/network partition: n1 n2 n5 \| n3 n4/));
      await page.locator('.node-menu >> text="The network is partitioned"').waitFor();
      await page.locator('text="Repair everything"').click();
      await until(page, tells(/the network is healed/));
      await listStandsStill(page);
      await page.close();
    },
    WAIT_MS,
  );

  test(
    'the database of a node is a file that another SQLite opens',
    async () => {
      const page = await demo.openLed();
      await runSql(page, "INSERT INTO notes (text) VALUES ('taken away')");
      await page.keyboard.press('2');
      const [download] = await Promise.all([
        page.waitForEvent('download'),
        page.locator('.node-menu >> text="Export"').click(),
      ]);
      expect(download.suggestedFilename()).toBe('quorlite-n2.db');
      const bytes = readFileSync(await download.path());
      const sqlJs = createRequire(import.meta.url)('sql.js') as () => Promise<SqlJs>;
      const database = new (await sqlJs()).Database(new Uint8Array(bytes));
      expect(database.exec('PRAGMA integrity_check')[0]!.values).toEqual([['ok']]);
      const rows = database.exec('SELECT text FROM notes ORDER BY id')[0]!.values.flat();
      expect(rows).toContain('taken away');
      database.close();
      await page.close();
    },
    WAIT_MS,
  );

  test(
    'a run too long for a link is saved as a file, which can be dropped onto the page',
    async () => {
      const page = await demo.openLed();
      const run = longRun();
      await drop(page, run);
      await page.waitForFunction(
        `document.querySelector('.timeline-time').textContent === '3.50 s'`,
      );
      const shown = await picture(page);
      const [download] = await Promise.all([
        page.waitForEvent('download'),
        page.locator('text="Link"').first().click(),
      ]);
      expect(download.suggestedFilename()).toBe('quorlite-run.json');
      expect(await page.evaluate<string>('location.hash')).toBe('');
      const saved = readFileSync(await download.path(), 'utf8');
      expect(JSON.parse(saved)).toEqual(JSON.parse(run));
      await page.close();
      const again = await demo.openLed();
      await drop(again, saved);
      await again.waitForFunction(
        `document.querySelector('.timeline-time').textContent === '3.50 s'`,
      );
      expect(await picture(again)).toBe(shown);
      await drop(again, 'no run at all');
      await again.locator('.notice >> text=/This file is not a saved run/').waitFor();
      await again.close();
    },
    WAIT_MS,
  );

  test(
    'a link pasted into the open page is loaded, and a corrupt one shows an error',
    async () => {
      const page = await demo.openLed();
      await page.locator('[aria-label="Pause"]').first().click();
      const shown = await stillPicture(page);
      await page.locator('text="Link"').first().click();
      await page.waitForFunction("location.hash.startsWith('#run=')");
      const hash = await page.evaluate<string>('location.hash');
      await page.close();
      const other = await demo.openLed({}, '#run=bad');
      expect(await other.locator('.notice').textContent()).toContain('it is damaged');
      await other.evaluate(`location.hash = ${JSON.stringify(hash)}`);
      await other.locator('.notice >> text=/loaded from the link/').waitFor();
      await until(other, 'document.querySelector(\'[aria-label="Play"]\') !== null');
      await until(other, "document.querySelector('.node.leader') !== null");
      expect(await picture(other)).toBe(shown);
      await other.close();
    },
    WAIT_MS,
  );

  test(
    'a failed run shows an error, and another can be started',
    async () => {
      const page = await demo.open({}, '');
      await page.locator('.node.leader').waitFor();
      await drop(
        page,
        JSON.stringify({ v: 1, s: 'x', i: [{ at: 5, input: { type: 'partition' } }], t: 900 }),
      );
      await page.locator('.failure').waitFor();
      await page.locator('.failure >> text="Start again"').click();
      await page.locator('.node.leader').waitFor();
      expect(await page.locator('.failure').count()).toBe(0);
      await page.close();
    },
    WAIT_MS,
  );

  test(
    'once visited, it works without a network, the editor included',
    async () => {
      const page = await demo.openLed({ serviceWorkers: 'allow' });
      await page.evaluate('navigator.serviceWorker.ready.then(() => true)');
      await page.context().setOffline(true);
      await page.reload();
      await page.locator('.node.leader').waitFor();
      await page.locator('#sql-text').click();
      await page.locator('.cm-content').waitFor();
      expect(await runSql(page, 'SELECT count(*) AS notes FROM notes')).toContain('notes2');
      await page.context().close();
    },
    WAIT_MS,
  );

  test(
    'the keyboard offers the same actions as the pointer',
    async () => {
      const page = await demo.openLed();
      const { keyboard } = page;
      await keyboard.press('5');
      expect(await page.locator('.node-menu h2').textContent()).toBe('n5');
      await keyboard.press('p');
      await until(page, tells(/n5 is paused/));
      await page.locator('.node.paused').waitFor();
      await keyboard.press('p');
      await until(page, tells(/n5 resumes/));
      await page.waitForFunction("document.querySelector('.node.paused') === null");
      await keyboard.press('k');
      await until(page, tells(/n5 was killed/));
      await page.locator('.node.dead').waitFor();
      await keyboard.press('k');
      await until(page, tells(/n5 starts/));
      await keyboard.press('Escape');
      await keyboard.press(' ');
      await page.locator('[aria-label="Play"]').first().waitFor();
      // The left arrow steps back from the newest time, which the worker has reported by the second
      // press. The page rounds to hundredths.
      await keyboard.press('ArrowLeft');
      await page.locator('.timeline >> text="Back to now"').waitFor();
      const before = await time(page);
      await keyboard.press('ArrowLeft');
      expect(await time(page)).toBeCloseTo(before - 0.1, 1);
      await keyboard.press('ArrowRight');
      expect(await time(page)).toBeCloseTo(before, 1);
      await keyboard.press('/');
      await page.locator('.cm-content').waitFor();
      await keyboard.press('Control+a');
      await keyboard.type('SELECT 3 * 14 AS answer');
      await keyboard.press('Control+Enter');
      await page.locator('.answer td >> text="42"').waitFor();
      await page.close();
    },
    WAIT_MS,
  );
});

/** Slows time down, writes, and stops while an entry is on its way. */
async function stopWithMessage(page: Page): Promise<void> {
  await page.locator('.time-controls >> text=/1⁄20|1.20/').first().click();
  await runSlowly(page);
  await page.locator('[aria-label="Pause"]').first().click();
  await page.locator('.messages .button').first().waitFor();
}

/** Runs a write, and waits until an entry is in the log of one node and not of all. */
async function runSlowly(page: Page): Promise<void> {
  await page.locator('#sql-text').fill("INSERT INTO notes (text) VALUES ('on its way')");
  await page.locator('.sql >> text="Run"').click();
  await page.waitForFunction(
    "document.querySelector('.answer').textContent.includes('Waiting for n')",
  );
}

/**
 * Asserts that the list pauses under the pointer. New events are counted, and appear when the
 * pointer leaves.
 */
async function listStandsStill(page: Page): Promise<void> {
  const first = page.locator('.event').first();
  await first.hover();
  const before = await first.textContent();
  await page.keyboard.press('3');
  await page.keyboard.press('k');
  await page.locator('.events >> text=/^\\d+ newer$/').waitFor();
  expect(await first.textContent()).toBe(before);
  await page.mouse.move(1, 1);
  await until(page, tells(/n3 was killed/));
}

/** A place on the way between two nodes, null where something lies above the canvas; as a script. */
function along(from: string, to: string, part: number): string {
  return `(() => {
    const canvas = document.querySelector('.ring-canvas');
    const nodes = [...document.querySelectorAll('.node')];
    const at = (id) => ({ x: parseFloat(nodes[id - 1].style.left), y: parseFloat(nodes[id - 1].style.top) });
    const [a, b] = [at(${from}), at(${to})];
    const length = Math.hypot(b.x - a.x, b.y - a.y);
    const [dx, dy] = [(b.x - a.x) / length, (b.y - a.y) / length];
    const way = 38 + (length - 76) * ${part};
    const place = { x: a.x + dx * way - dy * 5, y: a.y + dy * way + dx * 5 };
    const { left, top } = canvas.getBoundingClientRect();
    return document.elementFromPoint(left + place.x, top + place.y) === canvas ? place : null;
  })()`;
}

/** A run whose inputs do not fit into a link. */
function longRun(): string {
  let state = 1;
  const chance = (): string => {
    state = (Math.imul(state, 1664525) + 1013904223) >>> 0;
    return state.toString(36);
  };
  const i = Array.from({ length: 700 }, (_, n) => {
    const sql = `SELECT '${Array.from({ length: 8 }, chance).join('')}'`;
    return { at: 2000 + n, input: { type: 'sql', node: 1 + (n % 5), sql, level: 'stale' } };
  });
  return JSON.stringify({ v: 1, s: 'long', i, t: 3500 });
}

function drop(page: Page, text: string): Promise<unknown> {
  return page.evaluate(`(() => {
    const dataTransfer = new DataTransfer();
    dataTransfer.items.add(new File([${JSON.stringify(text)}], 'run.json', { type: 'application/json' }));
    document.querySelector('main').dispatchEvent(new DragEvent('drop', { dataTransfer, bubbles: true, cancelable: true }));
  })()`);
}

/** The moment that is shown, seconds. */
async function time(page: Page): Promise<number> {
  return Number.parseFloat((await page.locator('.timeline-time').textContent()) ?? '');
}

/** A script that tests whether any event matches. */
function tells(pattern: RegExp): string {
  return `[...document.querySelectorAll('.event')].some((event) => ${pattern}.test(event.textContent))`;
}
