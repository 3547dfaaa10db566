/** The package is not on npm, so its name would install nothing, or someone else's package. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { listFiles, ROOT } from '../../support/source.ts';

const INSTALL =
  /\b(?:npm|pnpm|yarn|bun|deno) (?:install|i|add) (?:[\w@/.-]+ )*?(\S*quorlite[^\s`)]*)|\b(?:npm|jsr):quorlite/g;

test('every install command names the placeholder for the tarball', () => {
  const folders = ['docs', 'examples', 'deploy', 'worker', 'src', 'ui', 'browser-demo'];
  const files = ['README.md', ...listFiles(folders, (path) => !path.endsWith('.png'))];
  const wrong = files.flatMap((path) =>
    [...readFileSync(join(ROOT, path), 'utf8').matchAll(INSTALL)]
      .filter(([, source]) => source !== '/path/to/quorlite.tgz')
      .map(([command]) => `${path}: ${command}`),
  );
  expect(wrong).toEqual([]);
});
