/** Tests the console's view of shared data. */

import { writeFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { keepPicture, THEMES } from '../support/accessibility.ts';
import { ciOrCampaign } from '../support/campaign.ts';
import { INSTALLED, WAIT_MS } from '../support/demo-kit.ts';
import { scratch } from '../support/exports.ts';
import { LISTS, LISTS_SCHEMA } from '../support/sharing.ts';
import { type Console, checkerOfViews, personAt, startConsole } from './console-kit.ts';

const looksGood = checkerOfViews(ciOrCampaign(['light'], THEMES));

describe.skipIf(!INSTALLED)(
  'shared data in the console (needs the packages of test/runtimes)',
  { timeout: 4 * WAIT_MS },
  () => {
    let served: Console;

    beforeAll(async () => {
      served = await startConsole(1);
      await served.client.batch(`${LISTS_SCHEMA}
        INSERT INTO lists VALUES ('trip', '<b>Trip</b>'), ('other', 'Hidden');
        INSERT INTO members VALUES ('trip', 'ann', 'owner');
        INSERT INTO items (id, list, text) VALUES ('a', 'trip', 'Tent'), ('b', 'other', 'Map')`);
    });
    afterAll(() => served?.close());

    test("an operator applies a definition, sees a user's rows, and learns why an action is refused", async () => {
      const page = await served.open('sharing');
      const { named, press, shows, texts } = personAt(() => page);
      await shows('has no sharing definition');
      const file = scratch()('sharing.json');
      writeFileSync(file, JSON.stringify(LISTS));
      await page.locator('input[type=file]').setInputFiles(file);
      await press('Apply');
      await shows('Stored version 1');
      await press('Done');
      await shows('roles: owner, editor');

      await named('textbox', 'User').fill('ann');
      await press('Show');
      await texts('[aria-label="Rows of lists"] td').toEqual(['1', 'trip', '<b>Trip</b>']);
      await keepPicture(page, 'console sharing, definition');
      await page.locator('.sharing select').selectOption('tick');
      for (const [args, verdict] of [
        ['{', 'must be JSON'],
        ['{"group":"trip","id":"a"}', 'Allowed.'],
        ['{"group":"trip","id":"b"}', 'got 0'],
      ] as const) {
        await named('textbox', 'Arguments as JSON').fill(args);
        await press('Dry run');
        await shows(verdict);
      }
      await looksGood(page, 'sharing');
      expect(await served.client.queryColumn('SELECT done FROM items')).toEqual([0, 0]);

      await served.client.execute('DROP INDEX items_list');
      await press('Refresh');
      await shows('Devices cannot sync');
      expect(served.complaints).toEqual([]);
    });
  },
);
