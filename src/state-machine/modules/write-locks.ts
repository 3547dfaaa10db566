/**
 * The drop-in drivers that hold a write lock, by database id. The records are in `main`, and have no effect on entries:
 * only leaders read them.
 */

import { FORGET_LOCK, RECORD_LOCK } from '../../wire/modules/write-locks.ts';
import type { BoundValue } from '../../wire/value.ts';
import { requireFormat } from '../state-module.ts';
import { integerIn, textIn } from './arguments.ts';
import { type Operate, type RecordModule, rowsResult } from './contract.ts';

const RECORD_VERSION = 1;
/** The id of a transaction, after that of its database. */
const MAX_ID_LENGTH = 4096;

export interface LockRecord {
  readonly id: string;
  readonly ticket: number;
  readonly isExclusive: boolean;
}

function holderIn([database, id]: readonly BoundValue[]): [key: string, id: string] {
  return [
    String(integerIn(database, 'the database id', 0, Number.MAX_SAFE_INTEGER)),
    textIn(id, 'the id of a holder', MAX_ID_LENGTH),
  ];
}

const record: Operate<LockRecord> = (args) => {
  const [key, id] = holderIn(args);
  const ticket = integerIn(args[2], 'the ticket', 1, Number.MAX_SAFE_INTEGER);
  return (records) => {
    records.set(key, { id, ticket, isExclusive: args[3] === 1 });
    return rowsResult([], []);
  };
};

const forget: Operate<LockRecord> = (args) => {
  const [key, id] = holderIn(args);
  return (records) => {
    if (records.get(key)?.id === id) records.set(key, null);
    return rowsResult([], []);
  };
};

export const writeLocks: RecordModule<LockRecord> = {
  section: 'write-locks',
  isSecret: true,
  write(out, { id, ticket, isExclusive }) {
    out.u8(RECORD_VERSION);
    out.text(id);
    out.uint(ticket);
    out.u8(Number(isExclusive));
  },
  read(input) {
    requireFormat(input.u8(), RECORD_VERSION, 'a write lock');
    return { id: input.wholeText(), ticket: input.uint(), isExclusive: input.u8() === 1 };
  },
  endsAt: () => Number.POSITIVE_INFINITY,
  stats: () => ({}),
  operations: { [RECORD_LOCK.name]: record, [FORGET_LOCK.name]: forget },
};
