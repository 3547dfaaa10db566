/** The SQL that manages sequences (decision 0066). */
import { quotedText } from '../sql/names.ts';

/** Has a row for each sequence: the `name` of its table, and the `next` id that is neither generated nor reserved. */
export const SEQUENCES_TABLE = 'quorlite_sequences';

export const ENABLE_SEQUENCE = 'quorlite_enable_sequence';
export const DISABLE_SEQUENCE = 'quorlite_disable_sequence';
/** The leader's own PRAGMA; see `reserveSql`. */
export const RESERVE_IDS = 'quorlite_reserve_ids';

export function isSequencePragma(name: string): boolean {
  const lower = name.toLowerCase();
  return lower === ENABLE_SEQUENCE || lower === DISABLE_SEQUENCE || lower === RESERVE_IDS;
}

export function sequenceSql(
  pragma: typeof ENABLE_SEQUENCE | typeof DISABLE_SEQUENCE,
  table: string,
): string {
  return `PRAGMA ${pragma}(${quotedText(table)})`;
}

/** Reserves `count` consecutive ids from `from` or above. `lastInsertRowid` is the first, or 0 if the table has no sequence. */
export function reserveSql(table: string, count: bigint, from: bigint): string {
  return `PRAGMA ${RESERVE_IDS}(${quotedText(`${count},${from},${table}`)})`;
}
