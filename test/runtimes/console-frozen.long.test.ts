/** Tests the console while nodes are frozen: their connections stay open, but nothing responds. */

import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { keepPictures } from '../support/accessibility.ts';
import { INSTALLED, type Page, WAIT_MS } from '../support/demo-kit.ts';
import { type Console, personAt, startConsole } from './console-kit.ts';

const NODES = [1, 2, 3];

/** Holds a page's downloads until `release()`, like a node that takes long to respond. */
const HOLD_EXPORTS = `{
  const send = fetch;
  const released = new Promise((resolve) => (globalThis.release = resolve));
  globalThis.fetch = async (url, init) => {
    if (String(url).includes('v1/export')) await released;
    return send(url, init);
  };
}`;

describe.skipIf(!INSTALLED || process.platform === 'win32')(
  'the console with frozen nodes (needs the packages of test/runtimes)',
  { timeout: 3 * WAIT_MS },
  () => {
    let served: Console;
    let frozen: number;
    let healthy: number;
    /** The pages of these two nodes. */
    let stuck: Page;
    let working: Page;

    beforeAll(async () => {
      served = await startConsole(3);
      await served.client.execute('CREATE TABLE notes AS SELECT 1 AS n');
      await served.caughtUp();
      frozen = (await served.client.cluster.status()).leader!;
      healthy = NODES.find((id) => id !== frozen)!;
      stuck = await served.open('cluster', frozen);
      working = await served.open('export', healthy);
    });
    afterAll(async () => {
      for (const id of NODES) served?.signal(id, 'SIGCONT');
      await served?.close();
    });
    afterEach(() => {
      expect(served.complaints.splice(0)).toEqual([]);
    });

    const atStuck = personAt(() => stuck);
    const atWorking = personAt(() => working);

    test('a frozen node is reported and its requests end, but a slow request to another node continues', async () => {
      await atStuck.shows('tolerates 1 voter failure');
      // It starts first, so it has waited longer than the request that fails below.
      await working.evaluate(HOLD_EXPORTS);
      await atWorking.press('Export');
      await atWorking.named('button', 'Cancel').waitFor();
      // The view's code must be loaded while the node can serve it.
      await atStuck.follow('Locks');
      await atStuck.shows('No locks are held');
      await atStuck.follow('Cluster');

      served.signal(frozen, 'SIGSTOP');
      await atStuck.texts('.summary').toEqual(['not responding']);
      await atStuck.texts('.fact-lead').toEqual(['The current state of the cluster is unknown.']);
      await keepPictures(stuck, 'console frozen node');
      await atStuck.follow('Tables');
      await stuck.locator('.table-list >> text=NO_ANSWER').waitFor();

      const download = working.waitForEvent('download');
      await working.evaluate('release()');
      expect((await download).suggestedFilename()).toMatch(/\.db$/);
    });

    test('the other nodes show it as unreachable, and do not claim that its log is empty', async () => {
      await atWorking.follow('Cluster');
      await atWorking.shows('1 voter is unreachable: writes stop if another fails');
      const facts = working.locator(`.member.gone[data-node="${frozen}"] .member-fact`);
      await facts.first().waitFor();
      expect(await facts.allTextContents()).not.toContain('log index 0');
    });

    test('with two frozen nodes, the third claims no fault tolerance', async () => {
      served.signal(NODES.find((id) => id !== frozen && id !== healthy)!, 'SIGSTOP');
      await atWorking.shows('its data may be out of date');
      await atWorking.texts('.fact-lead').toEqual([expect.stringContaining('writes wait')]);
      await keepPictures(working, 'console two frozen nodes');
    });

    test('the pages recover when the nodes resume', async () => {
      for (const id of NODES) served.signal(id, 'SIGCONT');
      await atStuck.texts('.table-link').toEqual(['notes']);
      await atStuck.texts('.away').toEqual([]);
      await atWorking.shows('tolerates 1 voter failure');
    });
  },
);
