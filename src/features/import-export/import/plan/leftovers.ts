/** Refuses an input that would have another effect than in rqlite, where a SQLite file replaces everything and SQL just runs. */

import { foldCase } from '../../../../sql/names.ts';
import { QuorliteError } from '../../../../util/error.ts';
import { objectKey } from '../../../../wire/import-steps.ts';
import type { Plan } from './plan.ts';
import { shadowOwners } from './virtual-tables.ts';

const INTERNAL = /^(sqlite|quorlite)_/i;
const NAMED_MAX = 10;

/** Throws `CONFLICT` if a SQLite file lacks tables or views of the database. */
export function refuseLeftovers({ live, replaced }: Plan): void {
  const shadows = shadowOwners(live.values());
  const leftovers = [...live]
    .filter(([key, { type }]) => (type === 'table' || type === 'view') && !replaced.has(key))
    .filter(([, { name }]) => !INTERNAL.test(name) && !shadows.has(foldCase(name)))
    .map(([, { type, name }]) => `${type} ${name}`);
  if (leftovers.length === 0) return;
  throw new QuorliteError(
    'CONFLICT',
    `the database has ${listed(leftovers)}, which the file lacks`,
    {
      retryable: false,
      hint: 'nothing was loaded; drop them first, or keep them with quorlite import FILE --existing replace',
    },
  );
}

/** Throws `CONFLICT` if SQL would replace an object that it does not drop. */
export function refuseUndropped({ live, replaced, survey }: Plan): void {
  const shadows = shadowOwners(live.values());
  const dropped = new Set(survey.dropped.map(({ type, name }) => objectKey(type, name)));
  const taken = [...live]
    .filter(([key, { name }]) => replaced.has(key) && !shadows.has(foldCase(name)))
    .filter(([key, { table }]) => !dropped.has(key) && !dropped.has(objectKey('table', table)))
    .map(([, { type, name }]) => `${type} ${name}`);
  if (taken.length === 0) return;
  throw new QuorliteError('CONFLICT', `the database already has ${listed(taken)}`, {
    retryable: false,
    hint: 'nothing was loaded; drop them first, or use quorlite import FILE with --existing replace or --existing append',
  });
}

function listed(names: readonly string[]): string {
  const more = names.length > NAMED_MAX ? ` and ${names.length - NAMED_MAX} more` : '';
  return names.slice(0, NAMED_MAX).join(', ') + more;
}
