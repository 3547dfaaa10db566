/** How the operations of a move (`wire/modules/moves.ts`) change the catalog's records. `receive.ts` stores the data. */

import { PAGE_SIZE } from '../../../../wasm/page-store.ts';
import { crc32c } from '../../../util/crc32c.ts';
import { badRequest, QuorliteError } from '../../../util/error.ts';
import {
  databaseDeleted,
  databaseNameIn,
  databaseProtected,
  MAIN,
} from '../../../wire/databases.ts';
import {
  ABORT,
  ACTIVATE,
  type Arriving,
  BEGIN,
  COMMIT,
  DISCARD,
  FINISH,
  type Incoming,
  MAX_SENT_PAGES,
  type Outgoing,
  PAUSE,
  RECEIVE,
  VERIFY,
  WRITE_PAGES,
  WRITE_RECORDS,
} from '../../../wire/modules/moves.ts';
import * as Since from '../../../wire/since.ts';
import type { BoundValue } from '../../../wire/value.ts';
import { integerIn, textIn } from '../../modules/arguments.ts';
import { jsonResult, type Operate, type OperationContext } from '../../modules/contract.ts';
import { add, changed, type DatabaseRecord, fileIn, limitsIn } from '../../modules/databases.ts';

/** Has no user, password, query or fragment. Runtimes parse URLs differently, so replicas must not use `URL`. */
const URL_FORM = /^https?:\/\/(?:[\w.-]+|\[[\da-f:.]+\])(?::\d{1,5})?\/[^\s?#]*$/i;
const MAX_PAGE = 2 ** 30;

type MoveOperation = Operate<DatabaseRecord>;
type Args = readonly BoundValue[];

/** An operation on the source. `next` validates the remaining arguments, and returns the transition. */
function onSource(
  next: (args: Args) => (move: Outgoing | undefined, at: OperationContext) => Outgoing | undefined,
): MoveOperation {
  return ([named, id, ...args]) => {
    const name = movableNameIn(named);
    const transition = next(args);
    return (records, at) => {
      const record = records.get(name);
      if (record === undefined || record.id !== id) throw databaseDeleted();
      if (record.incoming !== undefined) throw conflict('the database is still being moved here');
      const outgoing = transition(record.outgoing, at);
      // A paused database cannot become protected, so no later operation needs this check.
      const isStarting = outgoing !== undefined && outgoing.committedAt === undefined;
      if (record.protected && isStarting && outgoing !== record.outgoing)
        throw databaseProtected(name);
      if (outgoing !== record.outgoing) records.set(name, { ...record, outgoing });
      return jsonResult(outgoing ?? null);
    };
  };
}

const begin = onSource(([target, given]) => {
  const cluster = textIn(target, 'a cluster id', 64);
  const url = textIn(given, 'a URL', 2048);
  if (!URL_FORM.test(url)) throw badRequest('the new URL must have no credentials and no query');
  return (move, { index }) => {
    if (move !== undefined && move.cluster !== cluster) {
      throw move.committedAt === undefined
        ? conflict(`the database is being moved to ${move.url}`, 'finish that move, or abort it')
        : conflict(`the database has already moved to ${move.url}`);
    }
    return move?.committedAt === undefined ? { state: 'copying', run: index, cluster, url } : move;
  };
});

/** An operation that leads from one state of a run to the next. It changes nothing if the run is already further. */
function advance(from: Outgoing['state'], state: Outgoing['state']): MoveOperation {
  const order = ['copying', 'paused', 'committed', 'moved'];
  return onSource(([run]) => (move, { index }) => {
    if (move === undefined || move.run !== run) throw superseded();
    if (order.indexOf(move.state) < order.indexOf(from)) throw conflict('a step was skipped');
    if (move.state !== from) return move;
    return { ...move, state, ...(state === 'committed' && { committedAt: index }) };
  });
}

const abort = onSource(([run = null, force = 0]) => (move) => {
  if (run !== null && move?.run !== run) return move;
  if (move?.committedAt === undefined || force === 1) return undefined;
  throw conflict(
    `it is too late to abort: the database has been handed over to ${move.url}`,
    'run the move again to finish it',
  );
});

function arrivingIn([name, origin, run]: Args): [name: string, arriving: Arriving] {
  const arriving = {
    origin: textIn(origin, 'an origin', 64),
    run: integerIn(run, 'a run', 1, Number.MAX_SAFE_INTEGER),
  };
  return [movableNameIn(name), arriving];
}

const receive: MoveOperation = (args) => {
  const [name, incoming] = arrivingIn(args);
  return (records, at) => {
    const earlier = records.get(name)?.incoming;
    if (earlier?.origin !== incoming.origin) add(name, {})(records, at);
    else if (earlier.run > incoming.run) throw superseded();
    else if (earlier.run === incoming.run) return jsonResult(null);
    records.set(name, { ...records.get(name)!, incoming });
    return jsonResult(null);
  };
};

/** An operation that fills the incoming database. `next` validates the remaining arguments, and returns the changes of its record. */
function filling(
  next: (
    args: Args,
    level: number,
  ) => (incoming: Incoming, id: number, at: OperationContext) => Partial<DatabaseRecord> | null,
): MoveOperation {
  return (args, level) => {
    const [name, arriving] = arrivingIn(args);
    const change = next(args.slice(3), level);
    return (records, at) => {
      const record = records.get(name);
      if (!isRun(record?.incoming, arriving)) throw superseded();
      if (record!.incoming!.isVerified) throw conflict('the copy is already complete');
      const changes = change(record!.incoming!, record!.id, at);
      if (changes !== null) records.set(name, { ...record!, ...changes });
      return jsonResult(null);
    };
  };
}

const writePages = filling(([count, numbers, pages]) => {
  const pageCount = integerIn(count, 'a page count', 0, MAX_PAGE);
  const sent = integerIn(bytesIn(numbers).length / 4, 'a number of pages', 0, MAX_SENT_PAGES);
  if (bytesIn(pages).length !== sent * PAGE_SIZE)
    throw badRequest(`pages have ${PAGE_SIZE} bytes each`);
  return (_incoming, _id, { settings }) => {
    if (pageCount <= settings.maxPageCount) return null;
    throw new QuorliteError('TRANSACTION_TOO_LARGE', `the database has ${pageCount} pages`, {
      hint: 'raise the setting maxPageCount of the target cluster',
    });
  };
});

const writeRecords = filling(([number, time, given]) => {
  const part = integerIn(number, 'a part', 0, Number.MAX_SAFE_INTEGER);
  if (!Number.isFinite(time)) throw badRequest('a time must be a number');
  const bytes = bytesIn(given);
  return (incoming, _id, { elapsed }) => {
    // The snapshot precedes this entry, so the shift is never too small.
    const first = { parts: 0, checksum: 0, shiftMs: elapsed - (time as number) };
    const before = part === 0 ? first : incoming.records;
    if (before?.parts !== part) throw conflict(`part ${part} of the records is out of order`);
    const checksum = crc32c(bytes, 0, bytes.length, before.checksum);
    return { incoming: { ...incoming, records: { ...before, parts: part + 1, checksum } } };
  };
});

const verify = filling(([pageCount, hash, checksum, json, readOnly, fileJson], level) => {
  const file = level >= Since.fileRecords ? fileIn(fileJson, level) : undefined;
  const limits = changed({}, limitsIn(json, level));
  return (incoming, id, at) => {
    const found = `${at.databaseBytes!(id) / PAGE_SIZE} ${at.databaseHash!(id)} ${incoming.records?.checksum}`;
    const expected = `${pageCount} ${hash} ${checksum}`;
    if (found !== expected)
      throw new QuorliteError('CORRUPT', `the copy has the hashes ${found}, not ${expected}`, {
        hint: 'the database has not moved; run the move again',
      });
    const isVerified = true;
    return {
      limits,
      file,
      readOnly: readOnly === 1 || undefined,
      incoming: { ...incoming, isVerified },
    };
  };
});

const activate: MoveOperation = (args) => {
  const [name, arrived] = arrivingIn(args);
  integerIn(args[3], 'a log index', 1, Number.MAX_SAFE_INTEGER);
  return (records) => {
    const record = records.get(name);
    if (isRun(record?.arrived, arrived)) return jsonResult(false);
    if (!isRun(record?.incoming, arrived) || !record!.incoming!.isVerified)
      throw conflict(
        `the target cluster no longer has its copy of "${name}"`,
        'if no cluster serves the database, return to the source with: quorlite databases move NAME --abort --force',
      );
    records.set(name, { ...record!, incoming: undefined, arrived });
    return jsonResult(true);
  };
};

const discard: MoveOperation = (args) => {
  const [name, { origin, run }] = arrivingIn(args);
  return (records) => {
    const incoming = records.get(name)?.incoming;
    const isAbandoned = incoming?.origin === origin && incoming.run <= run;
    if (isAbandoned) records.set(name, null);
    return jsonResult(isAbandoned);
  };
};

function isRun(known: Arriving | undefined, { origin, run }: Arriving): boolean {
  return known?.origin === origin && known.run === run;
}

export function movableNameIn(name: BoundValue | undefined): string {
  if (name !== MAIN) return databaseNameIn(name);
  throw badRequest('the database "main" cannot be moved', 'fork it, and move the fork');
}

function bytesIn(given: BoundValue | undefined): Uint8Array {
  if (given instanceof Uint8Array) return given;
  throw badRequest('the data of a move must be bytes');
}

export function superseded(): QuorliteError {
  return conflict(
    'the move was aborted, or a later run has taken it over',
    'quorlite databases list shows its state',
  );
}

function conflict(message: string, hint?: string): QuorliteError {
  return new QuorliteError('CONFLICT', message, { retryable: false, hint });
}

export const MOVE_OPERATIONS: { readonly [name: string]: MoveOperation } = {
  [BEGIN.name]: begin,
  [PAUSE.name]: advance('copying', 'paused'),
  [COMMIT.name]: advance('paused', 'committed'),
  [FINISH.name]: advance('committed', 'moved'),
  [ABORT.name]: abort,
  [RECEIVE.name]: receive,
  [WRITE_PAGES.name]: writePages,
  [WRITE_RECORDS.name]: writeRecords,
  [VERIFY.name]: verify,
  [ACTIVATE.name]: activate,
  [DISCARD.name]: discard,
};
