/** Counts what the servers' bundle loads for a start (decision 0024). */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, test } from 'vitest';
import { ensureBuilt } from '../../support/build.ts';
import { ROOT } from '../../support/source.ts';

const FOLDER = join(ROOT, 'dist', 'node');

beforeAll(ensureBuilt, 300_000);

/** The text of an entry point, and of each file that it imports statically. */
function filesOf(entry: string): string[] {
  const names = new Set([entry]);
  const texts: string[] = [];
  for (const name of names) {
    const text = readFileSync(join(FOLDER, name), 'utf8');
    texts.push(text);
    for (const [, imported] of text.matchAll(/(?:from|import) "\.\/(part-\w+\.js)";$/gm))
      names.add(imported!);
  }
  return texts;
}

test.each(['index.js', 'deno.js'])('%s loads a node from a few files', (entry) => {
  const files = filesOf(entry);
  expect(files.some((text) => text.includes('function openNode('))).toBe(true);
  expect(files.length).toBeLessThan(60);
});

test.each(['bun.js', 'client.js', 'kysely.js', 'better-sqlite3.js', 'reader-thread.js'])(
  'an import of %s does not load a node',
  (entry) => {
    expect(filesOf(entry).some((text) => text.includes('function openNode('))).toBe(false);
  },
);

test('an import of index.js does not import the HTTP stack', () => {
  const imports = filesOf('index.js').flatMap((text) =>
    Array.from(text.matchAll(/^import [^"]*"(.+)";$/gm), ([, name]) => name!),
  );
  expect(imports).toContain('node:fs');
  expect(imports.filter((name) => /^node:(http|tls)|hono/.test(name))).toEqual([]);
});
