/** The storage suites inside a real browser: its private files and its IndexedDB. */
import { describe, expect, test } from 'vitest';
import { proves } from '../kit/proves.ts';
import { launchChromium, NO_CHROMIUM } from './chromium.ts';
import { passStorageSuites } from './storage-suites.ts';

describe.skipIf(NO_CHROMIUM !== null)(`storage in Chromium ${NO_CHROMIUM ?? ''}`, () => {
  test('log, checkpoints, identity and pages pass their suites', {
    timeout: 300_000,
    ...proves('Databases larger than memory', 'Chromium'),
  }, async () => {
    const browser = await launchChromium();
    try {
      const names = await passStorageSuites(async (url) => {
        const page = await (await browser.newContext()).newPage();
        await page.goto(url);
        return page;
      });
      expect(names.length).toBeGreaterThan(50);
      expect(names.join('\n')).toMatch(/private files.*a database ten times the cache/);
    } finally {
      await browser.close();
    }
  });
});
