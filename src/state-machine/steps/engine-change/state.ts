/** The databases whose indexes the engine in force may not have built. All records belong to `main`, by database id. */

import type { LogIndex } from '../../../wire/entry.ts';
import { readJsonText } from '../../../wire/json-text.ts';
import { INDEXES_CHECKED } from '../../../wire/modules/index-checks.ts';
import { jsonResult, type RecordModule } from '../../modules/contract.ts';
import { requireFormat } from '../../state-module.ts';

const CHECK_VERSION = 1;

/** The `builtBy` of pages from a SQLite file. */
export const FILE = 'a file';
/** The `builtBy` of a restored or moved database, and of one from before feature level 7. */
export const UNKNOWN = 'unknown';

/** Every engine reads a small integer, and a default without a digit, in the same way. */
export const PLAIN_DEFAULT: RegExp = /^(?:\D*|-?(?:0|[1-9]\d{0,8}))$/;

/** The entries of a vector index come from Quorlite's own code. */
export const VECTOR_INDEX: RegExp = /\blibsql_vector_idx\b/i;

export interface IndexCheck {
  /** The name of the engine that built the indexes, `FILE` or `UNKNOWN`. */
  readonly builtBy: string;
  /** The entry that made the check necessary. */
  readonly since: LogIndex;
  /** Whether the database's SQL waits for the check, if one of its indexes depends on the engine. */
  readonly holdsSql: boolean;
  /** The leader's notes on its attempts (`node/engine-change/index-repair.ts`). */
  readonly progress?: string;
}

/** Observers do not need the records, because they are sent no state in which SQL is blocked. */
export const indexChecks: RecordModule<IndexCheck> = {
  section: 'indexChecks',
  isSecret: true,
  write(out, check) {
    out.u8(CHECK_VERSION);
    out.text(JSON.stringify(check));
  },
  read(input) {
    requireFormat(input.u8(), CHECK_VERSION, 'an index check');
    return readJsonText(input);
  },
  endsAt: () => Infinity,
  stats: () => ({}),
  operations: {
    [INDEXES_CHECKED.name]:
      ([begunAt, progress, keepsHold, ...ids]) =>
      (records) => {
        for (const id of ids.map(String)) {
          const check = records.get(id);
          if (check === undefined || check.since > Number(begunAt)) continue;
          const holdsSql = check.holdsSql && Number(keepsHold) === 1;
          records.set(id, typeof progress === 'string' ? { ...check, holdsSql, progress } : null);
        }
        return jsonResult(null);
      },
  },
};
