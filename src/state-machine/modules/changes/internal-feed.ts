/** The size of a change feed that the nodes keep for themselves while `changeMs` is 0. Its only record has the key ''. */

import { RETAIN_CHANGES } from '../../../wire/modules/changes/operations.ts';
import { requireFormat } from '../../state-module.ts';
import { integerIn } from '../arguments.ts';
import { jsonResult, type RecordModule } from '../contract.ts';

const INTERNAL_FEED_VERSION = 1;
/** It decides the state hash, so a change needs a new feature level. */
export const INTERNAL_FEED_MS = 86_400_000;

export const internalFeed: RecordModule<number> = {
  section: 'internal-feed',
  write(out, bytes) {
    out.u8(INTERNAL_FEED_VERSION);
    out.u53(bytes);
  },
  read(input) {
    requireFormat(input.u8(), INTERNAL_FEED_VERSION, 'the change feed');
    return input.u53();
  },
  endsAt: () => Infinity,
  stats: () => ({}),
  operations: {
    [RETAIN_CHANGES.name]([given]) {
      const bytes = integerIn(given, 'bytes', 0, 2 ** 32);
      return (records) => {
        records.set('', bytes || null);
        return jsonResult(null);
      };
    },
  },
};
