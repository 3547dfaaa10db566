/** The keys by which a gate finds its holders. They consist of the database, the caller and the id that the client chose. */

import type { DatabaseId } from '../../wire/databases.ts';
import { ADMIN } from '../pools.ts';

/** Removes the prefix that `ownedStep` gives an administrator's ids, because a driver may move to an embedded client. */
export function keyOf(database: DatabaseId, id: string): string {
  return `${database}:${id.replace(/^(?:0 |3 api|5 local)/, '')}`;
}

/** The token in the prefix that `ownedStep` gave an id. */
export function ownerOf(key: string): string {
  const [prefix, length] = /^\d+:(\d+) /.exec(key) ?? [];
  return prefix ? key.slice(prefix.length, prefix.length + Number(length)) : ADMIN;
}

export function isOfAdministrator(id: string): boolean {
  return ownerOf(keyOf(0, id)) === ADMIN;
}
