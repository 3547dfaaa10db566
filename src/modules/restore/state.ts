/**
 * Who may restore a running cluster, one at a time; which writes are refused meanwhile, and how long when the restoring node dies.
 * What the operations do to pages and to other modules stands in `staging.ts`.
 */
import { PAGE_SIZE } from '../../../wasm/page-store.ts';
import type { ActingModule, ModuleAnswer, Operate } from '../../state-machine/module.ts';
import type { LogIndex } from '../../wire/entry.ts';
import { badRequest, QuorliteError } from '../../wire/error.ts';
import type { BoundValue } from '../../wire/value.ts';
import { textIn, wholeIn } from '../arguments.ts';
import { CANCEL, PAUSE, STAGE, SWITCH } from './operations.ts';

/** Version of the encoding. */
const PAUSE_VERSION = 1;
/** A pause that is not renewed ends after so many milliseconds. */
export const PAUSE_MS = 30_000;
/** The `endsAt` of a pause that ends with the entry that is being applied. */
export const OVER: number = Number.POSITIVE_INFINITY;
/** The highest that fences and versions may be told to go on from. */
const MAX_FLOOR = 2 ** 52;
const MAX_PAGE = 2 ** 30;
const DONE: ModuleAnswer = { rowsAffected: 0, lastInsertRowid: 0 };

/** The one record, while a restore is under way. */
export interface Pause {
  readonly since: LogIndex;
  /** Pages of the database; what stands behind them is staged. */
  readonly pages: number;
  /** Replicated milliseconds. */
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
  wholeIn(first, 'a page', 1, MAX_PAGE);
  if (!(bytes instanceof Uint8Array) || bytes.length % PAGE_SIZE !== 0) {
    throw badRequest(`pages have ${PAGE_SIZE} bytes each`);
  }
  return lasting(since, PAUSE_MS);
};

const switchOver: Operate<Pause> = ([since, pages, hash, floor]) => {
  wholeIn(pages, 'a count of pages', 0, MAX_PAGE);
  textIn(hash, 'a hash', 16);
  wholeIn(floor, 'a floor', 0, MAX_FLOOR);
  return lasting(since, OVER);
};

/** Lets the pause that began at `since` last so much longer. */
function lasting(since: BoundValue | undefined, ms: number): ReturnType<Operate<Pause>> {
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

/** What the second of two restores is told. */
export function anotherRestore(): QuorliteError {
  return new QuorliteError('CONFLICT', 'another restore is under way', {
    hint: 'this one has changed nothing: wait for the other one, and look at the data before you restore again',
  });
}

/** What a write is told during the pause. */
export function writesPause(): QuorliteError {
  return new QuorliteError('OVERLOADED', 'writes pause while a backup is being restored', {
    hint: 'try again in a moment',
  });
}

/** See the file's comment. */
export const restore: ActingModule<Pause> = {
  section: 'restore',
  write(out, { since, pages, endsAt }) {
    for (const number of [PAUSE_VERSION, since, pages]) out.uint(number);
    out.f64(endsAt);
  },
  read(input) {
    const version = input.uint();
    if (version !== PAUSE_VERSION) {
      throw new QuorliteError('CORRUPT', `a restore has the unknown format version ${version}`);
    }
    return { since: input.uint(), pages: input.uint(), endsAt: input.f64() };
  },
  endsAt: ({ endsAt }) => endsAt,
  successor: (held) => ({ ...held, endsAt: OVER }),
  stats: (restoring) => ({ restoring }),
  operations: {
    [PAUSE.name]: pause,
    [STAGE.name]: stage,
    [SWITCH.name]: switchOver,
    [CANCEL.name]: ([since]) => lasting(since, OVER),
  },
};
