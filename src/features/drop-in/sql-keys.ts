/** The keys with which SQLCipher and similar extensions encrypt a file. SQLite itself would ignore them. */
import { SqliteFailure } from './engine/errors.ts';
import type { Uri } from './engine/memory-uri.ts';

/** The names of their PRAGMAs and URI parameters. */
export const KEY_NAME: RegExp = /^(?:hex|text)?(?:re)?key$/;

/** Whether the URI gives a key for a file. A memory database stores nothing that a key would protect. */
export function hasUriKey({ path, parameters }: Uri): boolean {
  const given = new Map(parameters);
  if (path === ':memory:' || given.get('mode') === 'memory' || given.get('vfs') === 'memdb')
    return false;
  return parameters.some(([name, value]) => KEY_NAME.test(name) && value !== '');
}

/** `syntax` names the way in which the key was given. The message never has the key. */
export function keyRefusal(syntax: string): SqliteFailure {
  return new SqliteFailure('SQLITE_AUTH', keyRefusalMessage(syntax), { outcome: 'not-applied' });
}

export function keyRefusalMessage(syntax: string): string {
  return `Quorlite does not encrypt a database with ${syntax}, so nothing was applied: remove the key (or Sequelize's password, which sends it). To encrypt the replicated files, set QUORLITE_ENCRYPTION_KEY on the application and on every node`;
}
