/** The README stays short, and the site's front page follows it. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { fencedBlocks } from '../../support/doc-blocks.ts';
import { ROOT } from '../../support/source.ts';

test('the README has fewer than 1,200 words', () => {
  const words = readFileSync(join(ROOT, 'README.md'), 'utf8').trim().split(/\s+/);
  expect(words.length).toBeLessThan(1200);
});

test("the site's front page has the README's samples, which other tests run", () => {
  const samplesOf = (file: string): string[] => fencedBlocks(file).map(({ code }) => code);
  const programs = samplesOf('README.md').filter((code) => !code.startsWith('npm '));
  expect(samplesOf('scripts/site/home.md')).toEqual(programs);
});
