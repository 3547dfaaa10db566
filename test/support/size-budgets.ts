/** Checks files against a limit of `scripts/size-budgets.mjs`. */
import { readFileSync } from 'node:fs';
import { expect } from 'vitest';
import { budgetBytes, gzippedBytes } from '../../scripts/size-budgets.mjs';

export function expectWithinBudget(name: string, paths: Iterable<string>): void {
  const bytes = gzippedBytes([...paths].map((path) => readFileSync(path)));
  if (process.env['QUORLITE_TEST_LOG']) process.stderr.write(`${name}: ${bytes} bytes gzipped\n`);
  const budget = budgetBytes(name);
  expect(bytes, name).toBeLessThanOrEqual(budget);
  expect(bytes, `${name}: files are missing`).toBeGreaterThan(budget / 2);
}
