/**
 * Runs one request of an import atomically: begin, load a slice, publish or sweep (decision 0030).
 */
import { ALL_COUNTERS } from '../../../../wasm/sqlite/counters.ts';
import { Trusted } from '../../../../wasm/sqlite/trusted.ts';
import { LARGE_SCHEMA_CHANGE } from '../../../state-machine/database/early-deferral.ts';
import { damagedTable, isCrash, isLimit } from '../../../state-machine/database/errors.ts';
import type { CommandContext } from '../../../state-machine/database/executor.ts';
import { slicedSavepoint } from '../../../state-machine/database/savepoint.ts';
import type { Sliced } from '../../../state-machine/time-slicing.ts';
import { ByteReader, malformed } from '../../../wire/bytes.ts';
import { IMPORT_REQUEST, type ImportRequest, JOURNAL } from '../../../wire/import-steps.ts';
import { readStatement } from '../../../wire/operation-reader.ts';
import type { CommandOutcome, OperationResult } from '../../../wire/result.ts';
import * as Since from '../../../wire/since.ts';
import type { SqlValue } from '../../../wire/value.ts';
import { begin } from './begin.ts';
import { load } from './load.ts';
import { publish } from './publish.ts';
import { sweep } from './sweep.ts';

const COLUMNS = ['table', 'rows'].map((name) => ({ name, decltype: null }));

/** Runs a transaction with `FLAG_IMPORT`. `context.input` is positioned after the op code. */
export function* runImport(context: CommandContext): Sliced<OperationResult> {
  context.flags();
  // A script has a connection of its own, whose counters start at 0.
  context.writer.knownCounters = ALL_COUNTERS;
  const request = requestOf(context);
  // It changes the schema, and may run a whole script and check all foreign keys.
  const isLong = request.type === 'publish' && context.isLargeDatabase;
  if (isLong && context.entryDefersEarly) throw LARGE_SCHEMA_CHANGE;
  try {
    const rows = yield* slicedSavepoint(context, 'import', () => run(context, request));
    const result = { rowsAffected: 0, lastInsertRowid: 0, columns: COLUMNS, rows };
    return { type: 'statements', results: [result] };
  } catch (error) {
    // SQLite does not notice that direct schema edits were rolled back. After a limit, the instance
    // is replaced anyway.
    if (!isCrash(error) && !isLimit(error)) context.writer.reloadSchema();
    // The steps rely on the rows that earlier steps have stored.
    const isMisread = error instanceof TypeError || error instanceof SyntaxError;
    throw isMisread && context.level >= Since.damagedPages ? damagedTable(JOURNAL) : error;
  } finally {
    if (request.type !== 'load') context.schema++;
  }
}

/** Whether a request was the last of its import. `input` is positioned after its flags. */
export function endsImport(input: ByteReader, outcome: CommandOutcome): boolean {
  if (!outcome.ok || outcome.result.type !== 'statements') return false;
  const hasRows = outcome.result.results.some((one) => 'rows' in one && one.rows?.length);
  return !hasRows && requestOf({ input, finish() {} }).type === 'sweep';
}

/** Whether a request drops existing objects, or replaces the rows of a table. `input` is positioned after its flags. */
export function replacesObjects(input: ByteReader): boolean {
  const request = requestOf({ input, finish() {} });
  return request.type === 'publish' && request.replaced.length > 0;
}

function requestOf(context: Pick<CommandContext, 'input' | 'finish'>): ImportRequest {
  const { params } = context.input.uint() === 1 ? readStatement(context.input) : {};
  context.finish();
  const bytes: unknown = Array.isArray(params) ? params[0] : null;
  if (!(bytes instanceof Uint8Array)) throw malformed('request of an import');
  return IMPORT_REQUEST.read(new ByteReader(bytes));
}

function* run(context: CommandContext, request: ImportRequest): Sliced<SqlValue[][]> {
  const sql = new Trusted(context.writer);
  switch (request.type) {
    case 'begin':
      yield* begin(context, sql, request);
      return [];
    case 'load':
      yield* load(context, sql, request);
      return [];
    case 'publish':
      return [...(yield* publish(context, sql, request))];
    case 'sweep':
      return yield* sweep(context, sql, request);
  }
}
