/**
 * Which epoch of volatile caches is in force, and why their versions grow although they begin empty. Each epoch gives those above
 * its floor, up to a ceiling that is the floor of the next one.
 */
import type { ActingModule, Operate } from '../../state-machine/module.ts';
import { readCounted } from '../../wire/bytes.ts';
import { badRequest, QuorliteError } from '../../wire/error.ts';
import type { StatementResult } from '../../wire/result.ts';
import { VOLATILE_TWINS } from '../cache/operations.ts';
import { EPOCH, FOUND, RESERVE, RESERVED_VERSIONS } from './operations.ts';

/** Version of the encoding. */
const EPOCH_VERSION = 1;

/** The one record. Founders stand in pairs of node and replica. */
export type EpochRow = readonly [
  number: number,
  floor: number,
  ceiling: number,
  ...founders: number[],
];

/** What is in force before the first epoch. */
export const NO_EPOCH: EpochRow = [0, 0, 0];

function answer(epoch: EpochRow = NO_EPOCH): StatementResult {
  const columns = epoch.map((_, at) => ({ name: `${at}`, decltype: null }));
  return { rowsAffected: 0, lastInsertRowid: 0, columns, rows: [epoch] };
}

const found: Operate<EpochRow> = ([previous, ...given]) => {
  const founders = given as number[];
  const replicas = new Set(founders.filter((_, at) => at % 2));
  const areIds = founders.every((id) => Number.isSafeInteger(id) && id > 0);
  if (!areIds || replicas.size === 0 || replicas.size * 2 !== founders.length) {
    throw badRequest('founders are pairs of node and replica, each replica once');
  }
  return (records) => {
    const [number, , ceiling] = records.get('') ?? NO_EPOCH;
    if (number === previous) {
      records.set('', [number + 1, ceiling, ceiling + RESERVED_VERSIONS, ...founders]);
    }
    return answer(records.get(''));
  };
};

const reserve: Operate<EpochRow> =
  ([reached]) =>
  (records) => {
    const [number, floor, ceiling, ...founders] = records.get('') ?? NO_EPOCH;
    if (ceiling === reached)
      records.set('', [number, floor, ceiling + RESERVED_VERSIONS, ...founders]);
    return answer(records.get(''));
  };

/** On their own these operations never come to the main log. */
function refuseInTransaction(): never {
  throw new QuorliteError('BAD_REQUEST', 'a volatile cache cannot be part of a transaction', {
    hint: 'change it after the transaction, or use a durable cache',
  });
}

/** See the file's comment. */
export const epochs: ActingModule<EpochRow> = {
  section: 'volatile',
  write(out, epoch) {
    for (const number of [EPOCH_VERSION, epoch.length, ...epoch]) out.uint(number);
  },
  read(input) {
    const format = input.uint();
    if (format === EPOCH_VERSION) return readCounted(input, () => input.uint()) as [...EpochRow];
    throw new QuorliteError('CORRUPT', `an epoch has the unknown format version ${format}`);
  },
  endsAt: () => Number.POSITIVE_INFINITY,
  stats: () => ({}),
  operations: {
    ...Object.fromEntries(VOLATILE_TWINS.map(({ name }) => [name, refuseInTransaction])),
    [FOUND.name]: found,
    [RESERVE.name]: reserve,
    [EPOCH.name]: () => (records) => answer(records.get('')),
  },
};
