/** Keeps the SQLite drivers that have no replacement from opening a declared file, which they would write only locally. */
import { QuorliteError } from '../../../util/error.ts';
import { splitUri } from '../engine/memory-uri.ts';
import { declaredForCalls } from '../file-calls/prefilter.ts';
import { realPath } from '../real-path.ts';

type Opener = (...args: unknown[]) => object;
/** Whether a driver must not open a real path. */
type IsRefused = (path: string) => boolean;

/** The exports of drivers and their native addons whose first argument is the name of a file to open. */
const OPENERS = ['Database', 'DatabaseSync', 'databaseOpen', 'databaseOpenWithSync'];
const NO_FILE = /^(?::memory:$|$|(?:libsql|https?|wss?):\/\/)/;
const REMEDY =
  'use a driver that Quorlite replaces, or move the file from QUORLITE_REPLICATED_FILES to QUORLITE_LOCAL_FILES';

const guards = new WeakSet<object>();

function isDeclared(path: string): boolean {
  return declaredForCalls()?.declares(path) === true;
}

/** Null for a memory database, and for a remote one. */
export function fileIn(given: unknown): string | null {
  if (!(typeof given === 'string' || given instanceof URL || Buffer.isBuffer(given))) return null;
  const name = `${given}`;
  if (!name.startsWith('file:')) return NO_FILE.test(name) ? null : name;
  const { path, parameters } = splitUri(name);
  const isMemory = parameters.some((pair) => /^(?:mode=memory|vfs=memdb)$/.test(pair.join('=')));
  if (isMemory || NO_FILE.test(path)) return null;
  return process.platform === 'win32' ? path.replace(/^\/(?=[a-z]:)/i, '') : path;
}

/** Throws `CONFIG_INVALID` if `name`, which is a path or a URI, is that of a declared file. */
export function refuseDeclared(
  driver: string,
  name: unknown,
  remedy: string = REMEDY,
  isRefused: IsRefused = isDeclared,
): void {
  const file = fileIn(name);
  if (file === null || !isRefused(realPath(file))) return;
  // Other drivers and their callers show only the message.
  throw new QuorliteError(
    'CONFIG_INVALID',
    `${realPath(file)} is declared, but Quorlite does not replace ${driver}, whose writes would not reach the cluster. Nothing was written: ${remedy}`,
  );
}

/** Makes the exports of a driver or an addon refuse declared files. */
export function guardOpens(
  driver: string,
  exports: unknown,
  remedy?: string,
  isRefused?: IsRefused,
): void {
  for (const name of OPENERS) {
    const original: unknown = Reflect.get(Object(exports), name);
    if (typeof original !== 'function' || guards.has(original)) continue;
    const guard: Opener = new Proxy(original as Opener, {
      apply(open, receiver, args) {
        refuseDeclared(driver, args[0], remedy, isRefused);
        return Reflect.apply(open, receiver, args);
      },
      construct(open, args, target) {
        refuseDeclared(driver, args[0], remedy, isRefused);
        return Reflect.construct(open, args, target === guard ? open : target);
      },
    });
    guards.add(guard);
    Reflect.set(exports as object, name, guard);
  }
}

/** For a built-in driver whose constructor cannot be replaced. `check` runs before a connection's statements, until it passes. */
export function guardStatements<T extends object>(
  { prototype }: { readonly prototype: T },
  check: (connection: T) => void,
): void {
  const allowed = new WeakSet<T>();
  for (const method of ['prepare', 'run', 'exec'].filter((name) => name in prototype)) {
    const guard = new Proxy(Reflect.get(prototype, method) as Opener, {
      apply(original, connection, args) {
        if (!allowed.has(connection)) check(connection);
        allowed.add(connection);
        return Reflect.apply(original, connection, args);
      },
    });
    Reflect.set(prototype, method, guard);
  }
}
