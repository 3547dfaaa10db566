/**
 * Erases the returned rows and error messages in `quorlite_uploads`. Its rows stay, so no write is applied twice: a device that
 * asks again gets `RESULT_NOT_KEPT` for an applied write, and the original code for a rejected one.
 *
 * A compaction erases all of them, and so does an export in its copy. The periodic cleaning adds the time to a row when it first
 * sees it, and erases the row's data `keyMs` later. Uploads therefore store no time, and rows from earlier feature levels need
 * no migration.
 */

import type { Writer } from '../../../../wasm/engine.ts';
import { Trusted } from '../../../../wasm/sqlite/trusted.ts';
import { damagedTable } from '../../../state-machine/database/errors.ts';
import type { CommandContext } from '../../../state-machine/database/executor.ts';
import type { Sliced, TimeSlicer } from '../../../state-machine/time-slicing.ts';
import { ByteReader, ByteWriter } from '../../../wire/bytes.ts';
import type { CleaningResult } from '../../../wire/cleaning.ts';
import { encode } from '../../../wire/layout.ts';
import * as Since from '../../../wire/since.ts';
import { HAS_UPLOADS, RESULTS, type Settled, UPLOADS_TABLE } from '../../../wire/upload.ts';
import { erasedRejection, isErasedRejection } from './rejections.ts';

type Key = [epoch: string, user: string, sequence: number];

const NEXT_ROWS = `SELECT rejection, epoch, user, sequence FROM ${UPLOADS_TABLE}
  WHERE (epoch, user, sequence) > (?, ?, ?) AND coalesce(rejection, results) IS NOT NULL
  ORDER BY epoch, user, sequence LIMIT 256`;
const ERASE_ROW = `UPDATE ${UPLOADS_TABLE} SET rejection = ?1, results = NULL
  WHERE epoch = ?2 AND user = ?3 AND sequence = ?4 AND (rejection IS NOT ?1 OR results IS NOT NULL)`;

const STEP_ROWS = 256;
/** A step reads no further row once it has read this much. */
const STEP_BYTES = 1024 * 1024;
const NEXT_ROW = `SELECT rejection, results, epoch, user, sequence FROM ${UPLOADS_TABLE}
  WHERE (epoch, user, sequence) > (?, ?, ?) ORDER BY epoch, user, sequence LIMIT 1`;
const SET_RESULTS = `UPDATE ${UPLOADS_TABLE} SET results = ? WHERE epoch = ? AND user = ? AND sequence = ?`;

/** The fields of `CommandContext` that `eraseUploads` uses. */
interface Eraser extends Pick<CommandContext, 'writer' | 'level'> {
  readonly slicer: Pick<TimeSlicer, 'due'>;
}

/** Any cluster may import the file, so it gets the form of erased messages that every feature level knows. */
export function eraseExportedUploads(writer: Writer): Sliced<void> {
  return eraseUploads({ writer, slicer: { due: () => true }, level: Since.erasure });
}

export function* eraseUploads({ writer, slicer, level }: Eraser): Sliced<void> {
  const sql = new Trusted(writer);
  if (sql.run(HAS_UPLOADS).length === 0) return;
  for (let after: Key = ['', '', 0]; ;) {
    const rows: [Uint8Array | null, ...Key][] = sql.run(NEXT_ROWS, ...after);
    if (rows.length === 0) return;
    for (const [rejection, ...key] of rows) {
      sql.run(ERASE_ROW, rejection === null ? null : erasedRejection(rejection, level), ...key);
      after = key;
    }
    if (slicer.due()) yield;
  }
}

/** One step of the periodic cleaning, for the rows after the key `after`. */
export function expireUploads(
  context: CommandContext,
  after: readonly (string | number)[] = ['', '', 0],
): CleaningResult {
  const { writer, level } = context;
  const sql = new Trusted(writer);
  let isPending = false;
  for (let rows = 0, bytes = 0; rows < STEP_ROWS && bytes < STEP_BYTES; rows++) {
    const [row] = sql.run<[Uint8Array | null, Uint8Array | null, ...Key]>(NEXT_ROW, ...after);
    if (row === undefined) return { isPending };
    const [rejection, results, ...key] = row;
    after = key;
    bytes += (rejection?.length ?? 0) + (results?.length ?? 0);
    if (results === null && (rejection === null || isErasedRejection(rejection, level))) continue;
    const stored = resultsOf(results);
    const seenAt = stored[0]?.sequence === 0 ? stored[0].outcome : null;
    if (seenAt !== null && hasExpired(seenAt, context)) {
      sql.run(ERASE_ROW, rejection === null ? null : erasedRejection(rejection, level), ...key);
      continue;
    }
    isPending = true;
    if (seenAt !== null) continue;
    const time = { sequence: 0, outcome: encodeTime(context) };
    sql.run(SET_RESULTS, encode(RESULTS, [time, ...stored]), ...key);
  }
  return { isPending, after };
}

/** The date and, from feature level 6, the elapsed time. */
function encodeTime({ level, wall, elapsed }: CommandContext): Uint8Array {
  const out = new ByteWriter(16);
  out.uint(Math.max(0, Math.floor(wall)));
  if (level >= Since.dateCorrections && elapsed !== null) out.f64(elapsed);
  return out.view();
}

/** Both clocks must agree. Either can go back: the date in a correction, and elapsed time in a move. */
function hasExpired(time: Uint8Array, { level, wall, elapsed, settings }: CommandContext): boolean {
  const input = new ByteReader(time);
  if (Math.abs(wall - input.uint()) < settings.keyMs) return false;
  if (level < Since.dateCorrections || elapsed === null || input.remaining === 0) return true;
  return Math.abs(elapsed - input.f64()) >= settings.keyMs;
}

/** A value of the column `results` without the results. Null if it has no time. */
export function onlyTimeOf(results: Uint8Array | null): Uint8Array | null {
  const [first] = resultsOf(results);
  return first?.sequence === 0 ? encode(RESULTS, [first]) : null;
}

function resultsOf(results: Uint8Array | null): readonly Settled[] {
  if (results === null) return [];
  if (!(results instanceof Uint8Array)) throw damagedTable(UPLOADS_TABLE);
  return RESULTS.read(new ByteReader(results));
}
