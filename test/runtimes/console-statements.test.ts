/** Tests the console's list of running statements, on nodes that run them in threads. */

import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { THEMES } from '../support/accessibility.ts';
import { ciOrCampaign } from '../support/campaign.ts';
import { INSTALLED, type Page, WAIT_MS } from '../support/demo-kit.ts';
import { type Console, checkerOfViews, personAt, startConsole } from './console-kit.ts';

const looksGood = checkerOfViews(ciOrCampaign(['light'], THEMES));

const ENDLESS = 'WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n)';
const LONG = { timeoutMs: 4 * WAIT_MS };

describe.skipIf(!INSTALLED)(
  'running statements in the console (needs the packages of test/runtimes)',
  { timeout: 4 * WAIT_MS },
  () => {
    let served: Console;
    let page: Page;
    const { press, shows, texts } = personAt(() => page);

    beforeAll(async () => {
      served = await startConsole(3, ['--limits', 'transactionIdleMs=600000,transactionMs=600000']);
      await served.client.execute('CREATE TABLE totals (n)');
      await served.client.settings.set({ slowSteps: 1e9 });
    });
    afterAll(() => served?.close());

    test('an operator sees who blocks the writers, and stops it', async () => {
      const db = served.client;
      page = await served.open('statements', 2);
      await shows('No long statements are running');
      const sql = `${ENDLESS} INSERT INTO totals SELECT count(*) AS "<b>n</b>" FROM n`;
      const write = db.execute(sql, [], LONG).catch((error) => error);
      await shows('of its budget');
      const waiter = db.execute('INSERT INTO totals VALUES (7)', [], LONG);
      await shows('blocks 1 writer');
      await shows('<b>n</b>');
      const { statements } = await db.statements.list();
      const tx = await db.begin({ mode: 'readonly' });
      await texts('td[data-heading="Kind"]').toEqual(['write', 'transaction (readonly)']);
      await looksGood(page, 'statements');

      await press(`Stop write ${statements[0]!.id}`, 'Stop');
      expect(await write).toMatchObject({ code: 'ABORTED', outcome: 'not-applied' });
      await waiter;
      await tx.rollback();
      expect(await db.queryColumn('SELECT n FROM totals')).toEqual([7]);
      await shows('No long statements are running');

      await shows('INSERT INTO totals VALUES (?)');

      await served.kill(3);
      await shows('The list is incomplete for node 3');
      await shows('Node 3 has not reported its totals');
      expect(served.complaints).toEqual([]);
    });
  },
);
