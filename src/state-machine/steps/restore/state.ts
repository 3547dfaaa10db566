/**
 * The state of a restore into a running cluster. A database has one restore at a time, which pauses its writes; the
 * pause expires if the restoring node dies. `staging.ts` changes the pages and the other modules.
 */
import { PAGE_SIZE } from '../../../../wasm/page-store.ts';
import { badRequest, QuorliteError } from '../../../util/error.ts';
import type { LogIndex } from '../../../wire/entry.ts';
import { CANCEL, PAUSE, STAGE, SWITCH } from '../../../wire/modules/restore.ts';
import type { BoundValue } from '../../../wire/value.ts';
import { integerIn, textIn } from '../../modules/arguments.ts';
import type { ModuleResult, Operate, RecordModule } from '../../modules/contract.ts';
import { MAX_FLOOR } from '../../modules/fences.ts';
import { requireFormat } from '../../state-module.ts';

const PAUSE_VERSION = 1;
/** A pause expires unless it is renewed within this time. */
export const PAUSE_MS = 30_000;
/** The `endsAt` of a pause that finishes with the entry being applied. */
export const OVER: number = Number.POSITIVE_INFINITY;
const MAX_PAGE = 2 ** 30;
const DONE: ModuleResult = { rowsAffected: 0, lastInsertRowid: 0 };

export interface Pause {
  readonly since: LogIndex;
  /** Page count of the database. Later pages are staged. */
  readonly pages: number;
  /** Expiry time on the replicated clock. */
  readonly endsAt: number;
}

const pause: Operate<Pause> =
  () =>
  (records, { index, elapsed, strict }) => {
    if (strict) throw badRequest('a restore cannot stand in a transaction');
    if (records.get('') !== undefined) throw anotherRestore();
    records.set('', { since: index, pages: 0, endsAt: elapsed + PAUSE_MS });
    return DONE;
  };

const stage: Operate<Pause> = ([since, first, bytes]) => {
  integerIn(first, 'a page', 1, MAX_PAGE);
  if (!(bytes instanceof Uint8Array) || bytes.length % PAGE_SIZE !== 0) {
    throw badRequest(`pages have ${PAGE_SIZE} bytes each`);
  }
  return extendPause(since, PAUSE_MS);
};

const switchOver: Operate<Pause> = ([since, pages, hash, floor]) => {
  integerIn(pages, 'a count of pages', 0, MAX_PAGE);
  textIn(hash, 'a hash', 16);
  integerIn(floor, 'a floor', 0, MAX_FLOOR);
  return extendPause(since, OVER);
};

/** Extends the pause that began at `since` to `ms` from now. */
function extendPause(since: BoundValue | undefined, ms: number): ReturnType<Operate<Pause>> {
  return (records, { index, elapsed }) => {
    const held = records.get('');
    if (held === undefined || held.since !== since || since === index || held.endsAt === OVER) {
      const what = `the restore was given up: its node was silent for ${PAUSE_MS / 1000} s`;
      throw new QuorliteError('CONFLICT', what, { hint: 'nothing was changed: restore again' });
    }
    records.set('', { ...held, endsAt: elapsed + ms });
    return DONE;
  };
}

export function anotherRestore(): QuorliteError {
  return new QuorliteError('CONFLICT', 'another restore is under way', {
    hint: 'this one has changed nothing: wait for the other one, and look at the data before you restore again',
  });
}

/** The error for a write during the pause. */
export function writesPause(): QuorliteError {
  return new QuorliteError('OVERLOADED', 'writes pause while a backup is being restored', {
    hint: 'try again in a moment',
  });
}

export const restore: RecordModule<Pause> = {
  section: 'restore',
  write(out, { since, pages, endsAt }) {
    for (const number of [PAUSE_VERSION, since, pages]) out.uint(number);
    out.f64(endsAt);
  },
  read(input) {
    requireFormat(input.uint(), PAUSE_VERSION, 'a restore');
    return { since: input.uint(), pages: input.uint(), endsAt: input.f64() };
  },
  endsAt: ({ endsAt }) => endsAt,
  successor: (held) => ({ ...held, endsAt: OVER }),
  stats: (restoring) => ({ restoring }),
  operations: {
    [PAUSE.name]: pause,
    [STAGE.name]: stage,
    [SWITCH.name]: switchOver,
    [CANCEL.name]: ([since]) => extendPause(since, OVER),
  },
};
