/**
 * Answers programs that test whether their database file exists, on a machine that has never opened it. If the cluster
 * has the database, the test first creates the empty file that opening would create, and then runs unchanged.
 */
import { createRequire, syncBuiltinESMExports } from 'node:module';
import { fileURLToPath } from 'node:url';

const DATABASE_FILE = /\.(?:sqlite3?|db3?)$/i;

/** Bun and Deno fix the named exports of `node:fs` at its first import, so nothing that `register` imports may import it. */
const fs = process.getBuiltinModule('node:fs');
const { existsSync } = fs;
/** Set while the drivers look for a database, so that their own checks are not intercepted. */
let isLooking = false;
let isInstalled = false;

type Placeholders = typeof import('./placeholders.ts');
/** Creates the placeholder of `path` if it is due, and calls `check`, in the manner of the replaced function. */
type Style = (path: string, check: () => unknown, args: readonly unknown[]) => unknown;

export function answerFileChecks(): void {
  if (isInstalled) return;
  isInstalled = true;
  wrap(fs, ['existsSync', 'statSync', 'lstatSync', 'accessSync'], blocking);
  wrap(fs, ['stat', 'lstat', 'access'], withCallback);
  wrap(fs.promises, ['stat', 'lstat', 'access'], withPromise);
  syncBuiltinESMExports();
  const { Deno, Bun } = globalThis as { Deno?: object; Bun?: { file(path: string): object } };
  if (Deno !== undefined) {
    wrap(Deno, ['statSync', 'lstatSync'], blocking);
    wrap(Deno, ['stat', 'lstat'], withPromise);
  }
  if (Bun !== undefined)
    wrap(Object.getPrototypeOf(Bun.file('.')), ['exists'], withPromise, (file) => file.name);
}

function wrap(
  owner: object,
  names: readonly string[],
  style: Style,
  pathOf?: (receiver: { name?: string }) => unknown,
): void {
  for (const name of names) {
    // A proxy keeps the function's name and properties, such as its form for `util.promisify`.
    const wrapped = new Proxy(Reflect.get(owner, name), {
      apply(original, receiver, args) {
        const path = missingDatabaseFile(pathOf ? pathOf(receiver) : args[0]);
        const check = (): unknown => Reflect.apply(original, receiver, args);
        return path === null ? check() : style(path, check, args);
      },
    });
    Reflect.set(owner, name, wrapped);
  }
}

/** A `Buffer` never counts, which lets the drivers see the real file system. */
function missingDatabaseFile(given: unknown): string | null {
  const isUrl = given instanceof URL && given.protocol === 'file:' && given.host === '';
  const text = isUrl ? given.pathname : given;
  if (typeof text !== 'string' || !DATABASE_FILE.test(text) || isLooking) return null;
  const path = isUrl ? fileURLToPath(given) : text;
  return existsSync(Buffer.from(path)) ? null : path;
}

function look<T>(work: (placeholders: Placeholders) => T): T {
  isLooking = true;
  try {
    const url = new URL('./placeholders.ts', import.meta.url);
    return work(createRequire(url)(fileURLToPath(url)));
  } finally {
    isLooking = false;
  }
}

function blocking(path: string, check: () => unknown): unknown {
  look(({ restore }) => restore(path));
  return check();
}

function withPromise(path: string, check: () => unknown): unknown {
  return look(({ restoreAsync }) => restoreAsync(path)).then(check);
}

/** The deprecated `fs.exists` calls `fs.access`. */
function withCallback(path: string, check: () => unknown, args: readonly unknown[]): unknown {
  const callback = args.at(-1);
  if (typeof callback !== 'function') return check();
  look(({ restoreAsync }) => restoreAsync(path)).then(
    () => process.nextTick(check),
    (error) => process.nextTick(callback, error),
  );
  return undefined;
}
