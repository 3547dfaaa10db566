/** The demo's device in offline mode in a browser: on a wide screen, a low one and a phone. */

import { expect, onTestFinished, test } from 'vitest';
import { keepPicture, violations } from '../support/accessibility.ts';
import { ciOrCampaign } from '../support/campaign.ts';
import { INSTALLED, showsLog, startDemo, WAIT_MS } from '../support/demo-kit.ts';

const SCREENS = [
  [1440, 900, 'light'],
  [1280, 720, 'dark'],
  [390, 844, 'light'],
] as const;
/** The screens that axe checks. In CI they are a wide one and a phone, one in each theme. */
const AUDITED = ciOrCampaign([1, 2], [...SCREENS.keys()]);

test.skipIf(!INSTALLED)(
  'the phone writes offline, and syncs when the visitor reconnects it',
  { timeout: 2 * WAIT_MS },
  async () => {
    const demo = await startDemo();
    onTestFinished(() => demo.close());
    const page = await demo.openLed();
    const cells = (part: number) =>
      page.locator(`.scene-part:nth-child(${part}) td`).allTextContents();
    await page.locator('text="×4"').first().click();
    await page.locator('.scenario-menu select').selectOption('a device goes offline');
    await page.locator('.event >> text=/stores “book a train”/').click();
    await page.keyboard.press('ArrowRight');
    await page.locator('.device-status >> text="offline, 3 pending"').waitFor();
    expect(await cells(2)).toEqual(['buy milk', 'phone', 'call Ann', 'laptop']);
    for (const [at, [width, height, colorScheme]] of SCREENS.entries()) {
      await page.setViewportSize({ width, height });
      await page.emulateMedia({ colorScheme });
      await keepPicture(page, `demo device ${width} ${height}`);
      if (AUDITED.includes(at)) expect(await violations(page)).toEqual([]);
      expect(await showsLog(page), `${width} × ${height}`).toBe(true);
      expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(width);
    }
    await page.locator('.device >> text="Add a to-do"').click();
    await page.locator('.device-status >> text="offline, 4 pending"').waitFor();
    await page.locator('.device >> text="Go online"').click();
    await page.locator('.device-status >> text="online, 0 pending"').waitFor();
    await page.locator('.device-rejected >> text=/call Ann/').waitFor();
    await expect.poll(async () => (await cells(1)).slice(0, 2)).toEqual(['call Ann', 'laptop']);
    expect(await cells(1)).toEqual(await cells(2));
  },
);
