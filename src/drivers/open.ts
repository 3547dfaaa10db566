/** Opens a connection by SQLite's rules for file names and URIs. */
import { resolve } from 'node:path';

import { SqliteFailure } from '../../wasm/local/errors.ts';
import { SQLITE } from '../../wasm/sqlite/codes.ts';
import type { EngineModules } from '../../wasm/sqlite/instance.ts';
import { variable } from '../runtime/servers/system.ts';
import { DriverConnection } from './connection.ts';
import type { Connection, OpenOptions } from './contract.ts';
import { asFailure, isClusterError } from './errors.ts';
import { compileSqlite } from './package-files.ts';
import { runAsync, runBlocking, type Task } from './task.ts';
import { joinCluster, openClusterFile } from './thread/files.ts';

let modules: EngineModules | undefined;

// Without `quorlite/register`, the program may run a node of its own with the same environment.
if (Symbol.for('quorlite/register') in globalThis) joinCluster();

export function openConnection(fileName: string, options: OpenOptions): Connection {
  return runBlocking(open(fileName, options));
}

export function openConnectionAsync(fileName: string, options: OpenOptions): Promise<Connection> {
  return runAsync(open(fileName, options));
}

function* open(fileName: string, given: OpenOptions): Task<Connection> {
  const isUri = given.uri && fileName.startsWith('file:');
  const { path, ...options } = isUri ? parseUri(fileName, given) : { ...given, path: fileName };
  modules ??= compileSqlite();
  if (path === '' || path === ':memory:') return new DriverConnection(modules, null, options);
  const locksReads = readsTransactionMode();
  const { readOnly } = options;
  try {
    const file = yield* openClusterFile(path, { readOnly, create: options.create && !readOnly });
    return new DriverConnection(modules, { file, path: resolve(path), locksReads }, options);
  } catch (cause) {
    if (!isClusterError(cause) || cause.code !== 'NOT_FOUND') throw asFailure(cause);
    throw new SqliteFailure(SQLITE.CANTOPEN, 'unable to open database file', { cause });
  }
}

/** Whether `QUORLITE_BEGIN` makes every transaction take the write lock. */
function readsTransactionMode(): boolean {
  const mode = variable('QUORLITE_BEGIN') || 'deferred';
  if (mode === 'deferred' || mode === 'immediate') return mode === 'immediate';
  throw new SqliteFailure(SQLITE.CANTOPEN, 'QUORLITE_BEGIN must be deferred or immediate');
}

/** https://sqlite.org/uri.html */
function parseUri(uri: string, options: OpenOptions): OpenOptions & { path: string } {
  const [, authority = '', encoded = '', query = ''] =
    /^file:(?:\/\/([^/]*))?([^?#]*)(?:\?([^#]*))?/.exec(uri)!;
  if (authority !== '' && authority !== 'localhost')
    throw new SqliteFailure(SQLITE.ERROR, `invalid uri authority: ${authority}`);
  let path = decode(encoded);
  if (process.platform === 'win32') path = path.replace(/^\/(?=[a-z]:)/i, '');
  let { readOnly, create } = options;
  let isImmutable = false;
  for (const pair of query.split('&')) {
    const [name, value = ''] = pair.split('=').map(decode);
    if (name === 'immutable') isImmutable = /^(?:[1-9]\d*|on|yes|true)$/i.test(value);
    if ((name === 'vfs' && value === 'memdb') || (name === 'mode' && value === 'memory')) path = '';
    else if (name === 'mode') {
      const rank = ['ro', 'rw', 'rwc'].indexOf(value);
      if (rank < 0) throw new SqliteFailure(SQLITE.ERROR, `no such access mode: ${value}`);
      if (rank > (options.readOnly ? 0 : options.create ? 2 : 1))
        throw new SqliteFailure('SQLITE_PERM', `access mode not allowed: ${value}`);
      [readOnly, create] = [rank === 0, rank === 2];
    }
  }
  return { ...options, path, create, readOnly: readOnly || isImmutable };
}

/** Unlike `decodeURIComponent`, it keeps a `%` that starts no escape. */
function decode(text: string): string {
  return text.replace(/(?:%[0-9a-f]{2})+/gi, (escapes) =>
    Buffer.from(escapes.replaceAll('%', ''), 'hex').toString(),
  );
}
