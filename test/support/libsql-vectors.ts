/** Vectors and databases for the tests that compare Quorlite with libSQL. */
import { expect } from 'vitest';
import { nodeWith, scratch } from './exports.ts';
import { EXACT_GRAPH } from './vectors.ts';

export const DIMENSIONS = 8;

/** A fixed vector for each number. No two are parallel. */
export function vectorOf(seed: number): number[] {
  return Array.from({ length: DIMENSIONS }, (_, i) =>
    Number(Math.sin((seed + 1) * (i + 1.37) ** 1.5).toFixed(3)),
  );
}

/**
 * Runs a scenario on a libSQL file and on a node. Numbers of the expected result match within 0.00005.
 * The scenario appends `indexOptions` in `libsql_vector_idx`; they are empty for the node.
 */
export async function onBoth<T>(
  scenario: (url: string, indexOptions: string) => Promise<T>,
): Promise<{ actual: T; expected: unknown }> {
  const expected = await scenario(`file:${scratch()('libsql.db')}`, EXACT_GRAPH);
  return { actual: await scenario((await nodeWith()).url, ''), expected: approximately(expected) };
}

function approximately(value: unknown): unknown {
  if (typeof value === 'number') return expect.closeTo(value, 4);
  if (Array.isArray(value)) return value.map(approximately);
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([key, one]) => [key, approximately(one)]));
}
