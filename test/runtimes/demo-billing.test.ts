/** The demo's lock and live query in a browser: on a wide screen, a low one and a phone. */

import { expect, onTestFinished, test } from 'vitest';
import { keepPicture, violations } from '../support/accessibility.ts';
import { ciOrCampaign } from '../support/campaign.ts';
import {
  INSTALLED,
  showsLog,
  startDemo,
  touchingLabels,
  until,
  WAIT_MS,
} from '../support/demo-kit.ts';

const SCREENS = [
  [1440, 900, 'light'],
  [1280, 720, 'dark'],
  [1280, 640, 'light'],
  [390, 664, 'dark'],
  [390, 844, 'light'],
] as const;
/** The screens that axe checks. In CI they are a wide one and a phone, one in each theme. */
const AUDITED = ciOrCampaign([0, 3], [...SCREENS.keys()]);

test.skipIf(!INSTALLED)(
  'a lock holder dies, the next takes over, and the live query shows it',
  { timeout: 2 * WAIT_MS },
  async () => {
    const demo = await startDemo();
    onTestFinished(() => demo.close());
    const page = await demo.openLed();
    const text = (selector: string) => page.locator(selector).allTextContents();
    await page.locator('text="×4"').first().click();
    await page.locator('.scenario-menu select').selectOption('a lock and a live query');
    await page.locator('.event >> text=/LOCK_LOST/').click();
    await page.keyboard.press('ArrowRight');
    await page.locator('.biller >> text=/LOCK_LOST/').waitFor();
    const names = await text('.biller strong');
    expect(await text('.live-rows td:nth-child(2)')).toEqual(names.toReversed());
    expect(await text('.node:has(.node-lock) .node-name')).toEqual([names[2]]);
    for (const [at, [width, height, colorScheme]] of SCREENS.entries()) {
      await page.setViewportSize({ width, height });
      await page.emulateMedia({ colorScheme });
      if (AUDITED.includes(at)) expect(await violations(page)).toEqual([]);
      expect(await touchingLabels(page), `${width} × ${height}`).toEqual([]);
      expect(await showsLog(page), `${width} × ${height}`).toBe(true);
      await keepPicture(page, `demo lock ${width} ${height}`);
      expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(width);
    }
    await page.locator('.biller.holds >> text="Kill"').click();
    await until(
      page,
      `document.querySelector('.live-rows td:nth-child(2)').textContent === '${names[0]}'`,
    );
    await page.locator('.scenario-menu select').selectOption('slow disks');
    await page.locator('.panel.log').waitFor();
    expect(await page.locator('.billing').count()).toBe(0);
  },
);
