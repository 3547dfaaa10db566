/** Refuses a SQLite file that is meant to replace the whole database, but lacks some of its tables or views. */

import { foldCase } from '../../../../sql/names.ts';
import { QuorliteError } from '../../../../util/error.ts';
import type { Plan } from './plan.ts';
import { shadowOwners } from './virtual-tables.ts';

const INTERNAL = /^(sqlite|quorlite)_/i;
const NAMED_MAX = 10;

/** Throws `CONFLICT`. */
export function refuseLeftovers({ live, replaced }: Plan): void {
  const shadows = shadowOwners(live.values());
  const leftovers = [...live]
    .filter(([key, { type }]) => (type === 'table' || type === 'view') && !replaced.has(key))
    .filter(([, { name }]) => !INTERNAL.test(name) && !shadows.has(foldCase(name)))
    .map(([, { type, name }]) => `${type} ${name}`);
  if (leftovers.length === 0) return;
  const names = leftovers.slice(0, NAMED_MAX).join(', ');
  const more = leftovers.length > NAMED_MAX ? ` and ${leftovers.length - NAMED_MAX} more` : '';
  throw new QuorliteError('CONFLICT', `the database has ${names}${more}, which the file lacks`, {
    retryable: false,
    hint: 'nothing was loaded; drop them first, or keep them with quorlite import FILE --existing replace',
  });
}
