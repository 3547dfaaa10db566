/**
 * Sixty ways in which replicated databases have failed. Each is a test in this directory, named `NN
 * trigger → required property`, with the public report if there is one. `npx vitest run
 * test/integration/incidents` runs them all, and `-t '^07 '` selects one.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';

test('each of the sixty incidents has a test', () => {
  const numbers = readdirSync(import.meta.dirname)
    .filter((name) => name.endsWith('.test.ts'))
    .map((name) => readFileSync(join(import.meta.dirname, name), 'utf8'))
    .flatMap((text) => Array.from(text.matchAll(/\(\s*'(\d\d) .+ → /g), ([, n]) => Number(n)));
  const all = Array.from({ length: 60 }, (_, i) => i + 1);
  expect([...new Set(numbers)].sort((a, b) => a - b)).toEqual(all);
});
