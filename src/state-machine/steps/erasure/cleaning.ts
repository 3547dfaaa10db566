/** Runs the steps of `wire/cleaning.ts`. Each does a bounded amount of work, and changes no row of an application's table. */

import type { Writer } from '../../../../wasm/engine.ts';
import { Trusted } from '../../../../wasm/sqlite/trusted.ts';
import { quotedName } from '../../../sql/names.ts';
import { QuorliteError } from '../../../util/error.ts';
import { malformed } from '../../../wire/bytes.ts';
import type { CleaningResult, CleaningStep } from '../../../wire/cleaning.ts';
import * as Since from '../../../wire/since.ts';
import { damagedTable } from '../../database/errors.ts';
import type { CommandContext } from '../../database/executor.ts';
import { flushVirtualTables } from '../../database/savepoint.ts';
import { deferred } from '../../sessions/deferral.ts';
import { markWrongIndexes, repair } from '../engine-change/repairs.ts';
import { withoutEmptyLevels } from './fts-structure.ts';

/** The pages of a full-text index, the nodes of an R-Tree, or the samples that one step writes. */
const STEP_ROWS = 64;
/** The row of FTS5's table `%_data` that lists the segments. */
const STRUCTURE_ROW = 10;
/** An R-Tree node has a depth and a cell count. Each cell has an id and its coordinates. */
const NODE_BYTES = { header: 4, id: 8, coordinate: 4 } as const;
/** Geopoly stores its bounding boxes in an R-Tree. */
const GEOPOLY_COORDINATES = 4;
/** A full-text index with more pages is merged in long writes. */
const SMALL_INDEX_ROWS = 32;

/** The fields of `CommandContext` that `cleanTable` uses. */
interface Cleaner {
  readonly writer: Writer;
  readonly mayDefer: boolean;
  schema: number;
}

export function clean(context: CommandContext, step: CleaningStep): CleaningResult {
  const { kind } = step;
  if ((kind === 'reindex' || kind === 'rewrite') && context.level >= Since.engineChanges)
    return repair(context, step);
  if (kind === 'mark' && context.level >= Since.wrongIndexes)
    return markWrongIndexes(context, step);
  return cleanTable(context, step);
}

/** Runs a step on a full-text index, an R-Tree or the samples. An export does that on a copy of its pages. */
export function cleanTable(context: Cleaner, { kind, table, after }: CleaningStep): CleaningResult {
  const sql = new Trusted(context.writer);
  switch (kind) {
    case 'fts5':
      refuseTriggers(sql, `${table}_data`, `${table}_idx`);
      return mergeSegments(context, table, after === undefined);
    case 'rtree':
    case 'geopoly': {
      refuseTriggers(sql, `${table}_node`, `${table}_node`);
      const coordinates = kind === 'rtree' ? coordinatesOf(sql, table) : GEOPOLY_COORDINATES;
      return zeroNodes(sql, table, coordinates, after?.[0] ?? 0);
    }
    case 'samples':
      sql.run(
        `DELETE FROM sqlite_stat4 WHERE rowid IN (SELECT rowid FROM sqlite_stat4 LIMIT ${STEP_ROWS})`,
      );
      return context.writer.changes() < STEP_ROWS ? {} : { after: [] };
    default:
      throw malformed('a cleaning step');
  }
}

/** Only a driver can create one on a shadow table. It would run without the authorizer. */
function refuseTriggers(sql: Trusted, first: string, second: string): void {
  const query = `SELECT 1 FROM sqlite_schema WHERE type = 'trigger' AND tbl_name COLLATE NOCASE IN (?, ?)`;
  if (sql.run(query, first, second).length > 0)
    throw new QuorliteError('NOT_SUPPORTED', 'a shadow table has a trigger; nothing was applied');
}

/** FTS5 drops the words of deleted rows when it merges all segments. A negative count starts that merge. */
function mergeSegments(context: Cleaner, table: string, isFirst: boolean): CleaningResult {
  const { writer } = context;
  const sql = new Trusted(writer);
  const [name, data] = [quotedName(table), quotedName(`${table}_data`)];
  // FTS5 stops a merge only between two words, and a frequent word fills any number of pages. If such a step moved to the
  // apply thread, the entries of all databases would wait for it, and for the thread's start. A trial delays none of them.
  if (
    context.mayDefer &&
    sql.run(`SELECT 1 FROM ${data} LIMIT 1 OFFSET ${SMALL_INDEX_ROWS}`).length > 0
  )
    throw deferred(new QuorliteError('SQL_TIMEOUT', 'this merge must run as a long write'));
  flushVirtualTables(writer);
  if (isFirst) {
    const [[block] = []] = sql.run(`SELECT block FROM ${data} WHERE id = ${STRUCTURE_ROW}`);
    if (!(block instanceof Uint8Array)) throw damagedTable(`${table}_data`);
    const trimmed = withoutEmptyLevels(block, `${table}_data`);
    if (trimmed !== null) {
      sql.runOnShadowTable(`UPDATE ${data} SET block = ? WHERE id = ${STRUCTURE_ROW}`, trimmed);
      // The table has cached the row. Connecting it again drops that copy.
      writer.reloadSchema();
      context.schema++;
    }
  }
  const before = writer.totalChanges();
  sql.run(
    `INSERT INTO ${name} (${name}, rank) VALUES ('merge', ${isFirst ? -STEP_ROWS : STEP_ROWS})`,
  );
  // Each written page is a change, so fewer changes mean that the merge has ended.
  return writer.totalChanges() - before < STEP_ROWS ? {} : { after: [] };
}

function coordinatesOf(sql: Trusted, table: string): number {
  const columnsOf = (name: string): number =>
    sql.run(`PRAGMA main.table_info(${quotedName(name)})`).length;
  // `%_rowid` has two columns, and the auxiliary ones.
  const coordinates = columnsOf(table) - 1 - (columnsOf(`${table}_rowid`) - 2);
  if (coordinates < 2 || coordinates % 2 !== 0) throw damagedTable(table);
  return coordinates;
}

/** An R-Tree removes a cell without overwriting the last one of its node. */
function zeroNodes(
  sql: Trusted,
  table: string,
  coordinates: number,
  after: string | number,
): CleaningResult {
  const cellBytes = NODE_BYTES.id + coordinates * NODE_BYTES.coordinate;
  const nodes = quotedName(`${table}_node`);
  const rows = sql.run<[string, Uint8Array]>(
    `SELECT CAST(nodeno AS TEXT), data FROM ${nodes} WHERE nodeno > ? ORDER BY nodeno LIMIT ${STEP_ROWS}`,
    after,
  );
  for (const [node, data] of rows) {
    if (!(data instanceof Uint8Array)) throw damagedTable(table);
    const end = NODE_BYTES.header + cellBytes * ((data[2]! << 8) | data[3]!);
    if (data.subarray(end).some((byte) => byte !== 0))
      sql.runOnShadowTable(
        `UPDATE ${nodes} SET data = ? WHERE nodeno = ?`,
        data.fill(0, end),
        node,
      );
  }
  return rows.length < STEP_ROWS ? {} : { after: [rows.at(-1)![0]] };
}
