/** Gives clients all code that they would load with its first use: how long that takes does not follow from a seed. */
import { atHand, type LatePart } from '../client/at-hand.ts';
import * as begin from '../client/interactive/begin.ts';
import * as live from '../client/live/late.ts';
import * as getOrSet from '../modules/cache/get-or-set.ts';
import * as changes from '../modules/changes/listen.ts';
import * as locks from '../modules/locks/late.ts';
import * as tokens from '../modules/tokens/late.ts';
import * as consume from '../modules/topics/consume.ts';
import * as listen from '../modules/topics/listen.ts';
import * as webhooks from '../modules/webhooks/late.ts';
import * as reading from '../wire/sqlite-reading.ts';

/** For all clients of this program. */
export function provideLateCode(): void {
  const code = {
    begin,
    live,
    reading,
    getOrSet,
    changes,
    listen,
    consume,
    locks,
    tokens,
    webhooks,
  };
  for (const [name, module] of Object.entries(code satisfies Record<LatePart, object>)) {
    Object.assign(atHand, { [name]: Promise.resolve(module) });
  }
}
