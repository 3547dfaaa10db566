/**
 * Records the log index of a database's last erasure. A member or observer that reaches this index, through the log or
 * a snapshot, rewrites its files (`node/erasure/eraser.ts`).
 */

import { ERASE } from '../../../wire/modules/erasures.ts';
import { jsonResult, type RecordModule } from '../../modules/contract.ts';
import { requireFormat } from '../../state-module.ts';

const ERASURE_VERSION = 1;

export const erasures: RecordModule<number> = {
  section: 'erasures',
  write(out, index) {
    out.u8(ERASURE_VERSION);
    out.u53(index);
  },
  read(input) {
    requireFormat(input.u8(), ERASURE_VERSION, 'an erasure');
    return input.u53();
  },
  endsAt: () => Infinity,
  stats: () => ({}),
  operations: {
    [ERASE.name]: () => (records, at) => {
      records.set('', at.index);
      return jsonResult(null);
    },
  },
};
