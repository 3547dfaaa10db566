/** Builds the `connection` operations of drop-in drivers. */
import {
  encodeConnectionLog,
  type LoggedStatement,
  Setting,
} from '../../src/wire/connection-log.ts';
import { TEST_WALL, testSeed } from './entries.ts';

/** SQL alone has foreign keys on, and no outcome to compare. */
export type TestStatement = string | (Partial<LoggedStatement> & { readonly sql: string });

export function connectionLog(
  base: number,
  statements: readonly TestStatement[],
  defaults: Partial<LoggedStatement> = {},
): Uint8Array {
  return encodeConnectionLog({
    base,
    seed: testSeed(1),
    statements: statements.map((one, position) => ({
      values: [],
      position,
      wallMs: TEST_WALL,
      settings: Setting.foreignKeys,
      counters: null,
      outcome: null,
      ...defaults,
      ...(typeof one === 'string' ? { sql: one } : one),
    })),
  });
}
