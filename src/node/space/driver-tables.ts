/**
 * Finds deleted data in the virtual tables that only a drop-in driver can open (decision 0063). The nodes cannot erase it, but
 * they can read the shadow tables.
 */
import { quotedName, quotedText } from '../../sql/names.ts';
import type { StateMachine } from '../../state-machine/contract.ts';
import { asQuorliteError, QuorliteError } from '../../util/error.ts';
import type { SqlValue } from '../../wire/value.ts';

const STEP = { rows: 64, ms: 5 } as const;
const NO_LIMITS = { params: [], maxRows: Infinity, maxBytes: Infinity, deadlineMs: Infinity };
const ROWID_BYTES = 8;
const WITHOUT_DATA = ['fts5vocab', 'fts4aux', 'fts3tokenize', 'dbstat'];
const COPY = 'copy its rows to a new table, and drop it';

/** Yields between steps. Returns the error that says what to do, or null if the table has no deleted data. */
export function* checkDriverTable(
  machine: StateMachine,
  table: string,
  module: string | undefined,
): Generator<null, QuorliteError | null, unknown> {
  const shadow = (suffix: string): string => quotedName(`${table}_${suffix}`);
  const name = quotedName(table);
  const found = (what: string, fix: string): QuorliteError =>
    new QuorliteError(
      'NOT_SUPPORTED',
      `the virtual table ${name} ${what}, which only a drop-in driver can erase: in the application, ${fix}`,
    );
  if (WITHOUT_DATA.includes(module!)) return null;
  try {
    if (module === 'fts3' || module === 'fts4') {
      const nodes = `SELECT root FROM ${shadow('segdir')} UNION ALL SELECT block FROM ${shadow('segments')}`;
      if (!(yield* someRow(machine, nodes, hasDeleteMarker))) return null;
      const optimize = `run INSERT INTO ${name} (${name}) VALUES ('optimize')`;
      return found('has words of deleted rows', optimize);
    }
    if (module === 'vec0') {
      const chunks = `SELECT validity, rowids FROM ${shadow('chunks')}`;
      const isStale = yield* someRow(machine, chunks, hasStaleSlot);
      return isStale ? found('has deleted vectors', COPY) : null;
    }
    const prefix = quotedText(`${table}_`);
    const shadows = `SELECT 1 FROM sqlite_schema WHERE rootpage > 0 AND instr(lower(name), lower(${prefix})) = 1`;
    const hasShadows = yield* someRow(machine, shadows, () => true);
    return hasShadows ? found('may hold parts of deleted rows', COPY) : null;
  } catch (thrown) {
    const { code, message, retryable } = asQuorliteError(thrown);
    const what = `the virtual table ${name} could not be checked for deleted data: ${message}`;
    return new QuorliteError(code, what, { retryable });
  }
}

/** Reads one snapshot, because a merge moves data between rows. */
function* someRow(
  machine: StateMachine,
  sql: string,
  matches: (row: readonly SqlValue[]) => boolean,
): Generator<null, boolean, unknown> {
  const cursor = machine.openRead({ sql, ...NO_LIMITS });
  try {
    for (;;) {
      const rows: SqlValue[][] = [];
      const hasEnded = cursor.next(rows, STEP.rows, STEP.ms);
      if (rows.some(matches)) return true;
      if (hasEnded) return false;
      yield null;
    }
  } finally {
    cursor.close();
  }
}

/**
 * FTS3 deletes a word by adding its row to a newer segment without positions. Only a merge of all segments drops both.
 *
 *     leaf      0, terms
 *     term      [length of the shared prefix, except for the first], length, bytes, length of its rows, rows
 *     row       id, positions, 0
 */
function hasDeleteMarker([node]: readonly SqlValue[]): boolean {
  if (!(node instanceof Uint8Array) || node[0] !== 0) return false;
  let at = 0;
  const varint = (): number => {
    let value = 0;
    for (let scale = 1; at < node.length; scale *= 128) {
      const byte = node[at++]!;
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) break;
    }
    return value;
  };
  while (at < node.length) {
    // The height of the leaf takes the place of the first prefix.
    varint();
    const termBytes = varint();
    at += termBytes;
    const rowBytes = varint();
    for (const end = Math.min(at + rowBytes, node.length); at < end;) {
      varint();
      if (varint() === 0) return true;
      while (varint() !== 0);
    }
  }
  return false;
}

/** The drivers' sqlite-vec zeroes the slot of a deleted row. An imported file may come from a version that only marked it as free. */
function hasStaleSlot([validity, rowids]: readonly SqlValue[]): boolean {
  if (!(validity instanceof Uint8Array && rowids instanceof Uint8Array)) return true;
  return rowids.some((byte, at) => {
    const slot = Math.floor(at / ROWID_BYTES);
    return byte !== 0 && (validity[slot >> 3]! & (1 << (slot & 7))) === 0;
  });
}
