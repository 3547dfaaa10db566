/** Measures results for the limits of tokens. Unlike in replicated state, strings count in UTF-8. */
import { valueBytes } from '../../../state-machine/sessions/result-sizes.ts';
import { utf8Length } from '../../../util/utf8-length.ts';
import type { StatementResult } from '../../../wire/result.ts';
import type { SqlValue } from '../../../wire/value.ts';

export function sentRowBytes(row: readonly SqlValue[]): number {
  let bytes = 0;
  for (const value of row)
    bytes += typeof value === 'string' ? 4 + utf8Length(value) : valueBytes(value);
  return bytes;
}

export function sentColumnBytes(columns: StatementResult['columns'] = []): number {
  let bytes = 0;
  for (const { name, decltype } of columns) bytes += utf8Length(name) + utf8Length(decltype ?? '');
  return bytes;
}
