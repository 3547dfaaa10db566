/** The demo as a visitor uses it, in a real browser. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import {
  type Demo,
  INSTALLED,
  leaderName,
  type Page,
  picture,
  runSql,
  startDemo,
  stillPicture,
  WAIT_MS,
} from '../support/demo-kit.ts';

/** How long the worker stays silent after a pause request, as on a busy machine. */
const SILENCE_MS = 600;
const SILENT_WORKER = `Worker = class extends Worker {
  #since = -Infinity;
  postMessage(ask) {
    if (ask.type === 'play') this.#since = performance.now();
    super.postMessage(ask);
  }
  set onmessage(hear) {
    // Timers that end together may change places; the news keep their order.
    const held = [];
    super.onmessage = (news) => {
      held.push(news);
      const left = Math.max(0, this.#since + ${SILENCE_MS} - performance.now());
      setTimeout(() => hear(held.shift()), left);
    };
  }
}`;

describe.skipIf(!INSTALLED)('the demo (needs the packages of test/runtimes)', () => {
  let demo: Demo;

  beforeAll(async () => {
    demo = await startDemo();
  });

  afterAll(() => demo?.close());

  test(
    'a leader is elected, a row is written, the leader dies, the row survives',
    async () => {
      const page = await demo.openLed();
      const written = await runSql(page, "INSERT INTO notes (text) VALUES ('a visitor')");
      expect(written).toMatch(/index \d+ · \d+ ms simulated/);
      const leader = await leaderName(page);
      await page.locator('.node.leader').click();
      await page.locator('.node-menu >> text="Kill"').click();
      await page.waitForFunction(
        `[...document.querySelectorAll('.node.leader.running .node-name')].some((e) => e.textContent !== '${leader}')`,
      );
      expect(await leaderName(page)).not.toBe(leader);
      const answer = await runSql(page, 'SELECT text FROM notes', await leaderName(page));
      expect(answer).toContain('a visitor');
      await page.close();
    },
    WAIT_MS,
  );

  describe('the SQL panel', () => {
    let page: Page;

    beforeAll(async () => {
      page = await demo.openLed();
    });

    afterAll(() => page?.close());

    test(
      'an endless query times out, and the cluster keeps working',
      async () => {
        const endless =
          'WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n+1 FROM c) SELECT count(*) FROM c';
        expect(await runSql(page, endless)).toContain('SQL_TIMEOUT');
        expect(await runSql(page, `INSERT INTO notes (text) ${endless}`)).toContain('SQL_TIMEOUT');
        await runSql(page, "INSERT INTO notes (text) VALUES ('still here')");
        expect(await runSql(page, 'SELECT text FROM notes')).toContain('still here');
      },
      WAIT_MS,
    );

    test(
      'a counter is changed at one node and read at another',
      async () => {
        expect(await runSql(page, '.counter visits add 5 max=7', 'n1')).toMatch(/value\s*5/);
        expect(await runSql(page, '.counter visits add 5 max=7', 'n2')).toMatch(/value\s*5/);
        expect(await runSql(page, '.counter visits', 'n3')).toMatch(/value\s*5/);
        expect(await runSql(page, '.counter visits jump')).toContain('.counter NAME');
      },
      WAIT_MS,
    );

    test(
      'an empty statement writes nothing',
      async () => {
        const before = await page.locator('.event.sql').count();
        for (const sql of ['', ' ; -- nothing', '/* nothing']) {
          await page.locator('#sql-text').fill(sql);
          await page.locator('.sql >> text="Run"').click();
          await page.locator('.notice >> text=/There is no statement/').waitFor();
        }
        expect(await page.locator('.event.sql').count()).toBe(before);
      },
      WAIT_MS,
    );
  });

  test(
    'the first run starts before all code has loaded, and replays identically afterwards',
    async () => {
      const page = await demo.openLed();
      await page.locator('[aria-label="Pause"]').first().click();
      const shown = await stillPicture(page);
      const events = await page.locator('.event').allTextContents();
      await page.locator('text="Link"').first().click();
      await page.waitForFunction("location.hash.startsWith('#run=')");
      const hash = await page.evaluate<string>('location.hash');
      await page.close();
      const again = await demo.open({}, hash);
      await again.waitForFunction('document.querySelectorAll(".event").length > 0');
      expect(await again.locator('.event').allTextContents()).toEqual(events);
      expect(await picture(again)).toBe(shown);
      await again.close();
    },
    WAIT_MS,
  );

  test(
    'time pauses at the point that the worker reports, however late it responds',
    async () => {
      const page = await demo.open();
      await page.addInitScript(SILENT_WORKER);
      await page.reload();
      await page.locator('.node.leader').waitFor();
      await page.locator('[aria-label="Pause"]').first().click();
      const shown = await stillPicture(page);
      expect(await page.locator('[aria-label="Pause"]').count()).toBe(0);
      await new Promise((resolve) => setTimeout(resolve, 2 * SILENCE_MS));
      expect(await picture(page)).toBe(shown);
      await page.close();
    },
    WAIT_MS,
  );

  test(
    'the minority of a partition rejects writes, and the recording can be replayed',
    async () => {
      const page = await demo.openLed();
      const leader = await leaderName(page);
      await page.locator('.node.leader').click();
      await page.locator('text="Isolate"').click();
      await page.locator('.event >> text=network partition').first().waitFor();
      const answer = await runSql(page, 'SELECT count(*) FROM notes', leader);
      expect(answer).toMatch(/NO_QUORUM|LEADER_CHANGED|TIMEOUT|NOT_LEADER/);
      await page.locator(`.node:has-text("${leader}") >> text="pre-vote"`).waitFor();
      const range = page.locator('.timeline-range');
      await range.fill('900');
      expect(await page.locator('.timeline-time').textContent()).toBe('0.90 s');
      expect(await page.locator('.timeline >> text="Back to now"').count()).toBe(1);
      const broken = await page.locator('.checks .broken').count();
      expect(broken).toBe(0);
      await page.close();
    },
    WAIT_MS,
  );

  test(
    'acting in the past continues the run from there, and a link shows the same run',
    async () => {
      const page = await demo.openLed();
      await runSql(page, "INSERT INTO notes (text) VALUES ('first')");
      await page.locator('.timeline-range').fill('900');
      await page.locator('text="Kill the leader"').click();
      await page.locator('.notice >> text=The run continues from').waitFor();
      await page.locator('.event >> text=was killed').first().waitFor();
      expect(await page.locator('.event >> text=INSERT').count()).toBe(0);
      await page.locator('[aria-label="Pause"]').first().click();
      const shown = await stillPicture(page);
      await page.locator('text="Link"').first().click();
      await page.waitForFunction("location.hash.startsWith('#run=')");
      const hash = await page.evaluate<string>('location.hash');
      await page.close();
      const again = await demo.open({}, hash);
      await again.waitForFunction('document.querySelectorAll(".event").length > 0');
      expect(await picture(again)).toBe(shown);
      await again.close();
    },
    WAIT_MS,
  );
});
