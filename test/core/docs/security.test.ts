/** Checks that every mitigation in SECURITY.md links to a test. `links.test.ts` checks that those exist. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { ROOT } from '../../support/source.ts';

test('every mitigation names its test', () => {
  const page = readFileSync(join(ROOT, 'SECURITY.md'), 'utf8');
  const section = page.slice(page.indexOf('### Threats in scope'), page.indexOf('### Threats out'));
  const rows = section
    .split('\n')
    .filter((line) => line.startsWith('| ') && !line.startsWith('| Threat'));
  expect(rows.length).toBeGreaterThan(20);
  expect(rows.filter((row) => !/\]\((src|test|wasm)\/[^)]+\.ts\) \|$/.test(row))).toEqual([]);
});
